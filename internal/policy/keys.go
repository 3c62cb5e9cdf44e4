package policy

import (
	"fmt"
	"slices"

	"limitd/internal/base/schema"
)

// Schema returns the JSON Schema of a policy file. It checks keys and types; [Parse] also checks
// what limits and durations say, and how keys combine.
func Schema() schema.Schema { return documentKeys.schema.Document("limitd policies") }

// keys defines a table of the document. The parser accepts no key that is not listed here.
type keys struct {
	names  []string
	schema schema.Schema
}

type keyDefinition struct {
	name        string
	value       schema.Schema
	description string
}

func defineKeys(required []string, all []keyDefinition) (k keys) {
	values := map[string]schema.Schema{}
	for _, d := range all {
		k.names = append(k.names, d.name)
		values[d.name] = d.value.With("description", d.description)
	}
	k.schema = schema.Object(values)
	if required != nil {
		k.schema = k.schema.With("required", required)
	}
	return k
}

// placeOf says where a key of a policy or of a rule is written, or returns "". In TOML, a line
// that is added at the end of a policy becomes part of its last rule.
func placeOf(name string) string {
	switch {
	case name == "rule":
		return "to a policy, so begin each rule with [[policy.NAME.rule]]"
	case slices.Contains(policyKeys.names, name):
		return "to a policy, so put it under [policy.NAME], above the rules"
	case slices.Contains(ruleKeys.names, name):
		return "to a rule, so put it under [[policy.NAME.rule]]"
	}
	return ""
}

// oneOrMore describes what [node.items] reads.
func oneOrMore(item schema.Schema, most int) schema.Schema {
	return schema.OneOrMore(item).With("maxItems", most)
}

func integerFrom(least int) schema.Schema { return schema.Integer.With("minimum", least) }

func numberTo(most float64) schema.Schema {
	return schema.Schema{"type": "number", "minimum": 0, "maximum": most}
}

var (
	nameValue      = schema.String.With("pattern", fmt.Sprintf("^[A-Za-z0-9_.:-]{1,%d}$", MaxName))
	durationValue  = schema.String.With("examples", []string{"30s", "15m", "24h", "7d"})
	limitsValue    = oneOrMore(schema.String.With("examples", []string{"100/min", "10/1s,burst=50", "log:5/15m", "fixed:1000/month", "concurrent:10"}), MaxLimits)
	patternsValue  = oneOrMore(schema.Schema{"type": []string{"string", "integer", "boolean"}}, maxListEntries)
	conditionValue = oneOrMore(schema.Map(patternsValue).With("minProperties", 1), MaxPatterns)
	typeValue      = schema.AnyOf(schema.Enum(kindNames...), schema.String.With("pattern", "^(ip/[0-9]+|phone:[A-Za-z]{2})$"))
)

var documentKeys = defineKeys(nil, []keyDefinition{
	{"policy", schema.Map(policyKeys.schema).With("propertyNames", nameValue), "The policies, by name."},
	{"lists", schema.Map(patternsValue).With("propertyNames", nameValue), `Lists of patterns, which a condition names as "@NAME".`},
})

var policyKeys = defineKeys([]string{"rule"}, []keyDefinition{
	{"on_error", schema.Enum(onErrorNames...),
		"What happens without a quorum: `closed` (default), `open` or `local`. See docs/policy-reference.md#without-a-quorum."},
	{"on_expiry", schema.Enum(onExpiryNames...),
		"What a hold costs that is never settled: `free` (default), or `charge` for its estimate. See docs/holds.md."},
	{"durability", schema.Enum(durabilityNames...),
		"Whether a check waits for its commit. The default is that of the user. See docs/durability.md."},
	{"headers", schema.Enum(headerNames...), "The rate limit headers of HTTP responses: `all` (default), `retry-after` or `none`."},
	{"attributes", schema.Map(typeValue),
		"The type of each attribute that is not `text`. See docs/policy-reference.md#attribute-types."},
	{"request_headers", schema.Map(nameValue),
		"The header from which forward-auth takes each attribute, as in `{ key = \"X-Api-Key\" }`. See docs/gateways.md."},
	{"request_query", schema.Map(nameValue), "For forward-auth: the query parameter that supplies each attribute."},
	{"exempt", conditionValue, "A condition. Calls that match are admitted and not counted."},
	{"refunds", schema.Boolean, "If `true`, checks can be refunded. The default is `false`. See docs/corrections.md."},
	{"regional", schema.String.With("pattern", "^0*([1-9]|[1-4][0-9]|50)%$"),
		"The share of each limit, from `\"1%\"` to `\"50%\"`, that non-voters may admit locally. The default is none. See " +
			"docs/regions.md."},
	{"rule", oneOrMore(ruleKeys.schema, MaxRules), "A call is admitted if every rule that applies admits it."},
})

var ruleKeys = defineKeys([]string{"name"}, []keyDefinition{
	{"name", nameValue, "Unique in the policy."},
	{"by", oneOrMore(schema.String, MaxBy),
		"The attributes that form the key. Without it there is one global counter. `\"user|ip\"` takes the first that is present."},
	{"when", conditionValue, "A condition. The rule applies only to calls that match."},
	{"unless", conditionValue, "A condition. The rule does not apply to calls that match."},
	{"missing", schema.Enum(missingNames...),
		"What happens if an attribute of `by`, `cost`, `anchor` or `shed` is absent: `error` (default), `skip` the rule, or use " +
			"one `shared` counter (`by` only)."},
	{"limits", limitsValue, "A call must fit all of these limits. See docs/limits.md."},
	{"tier_by", nameValue, "The attribute that selects a tier."},
	{"tiers", schema.Map(limitsValue).With("required", []string{"default"}),
		"The limits for each value of `tier_by`, instead of `limits`. `tiers.default` is required, and may name another tier. " +
			"`[]` is unlimited."},
	{"budget", nameValue,
		"Rules that name the same budget share its counters, across policies. They need the same `by`, algorithms, periods, " +
			"`bill`, `keep`, `notify` and `notify_left`, and either all or none have an `anchor`. Shadow and flag rules may differ; " +
			"the longest `keep` applies."},
	{"cost", schema.AnyOf(integerFrom(0), nameValue),
		"A number, or the name of an attribute. The default is the call's `COST`, or 1 for `concurrent`."},
	{"max_cost", integerFrom(0), "A higher cost is denied, with a wait of -1."},
	{"charge", schema.Enum(chargeNames...), "When the cost is charged. Default: `now`. See docs/policy-reference.md#charge-modes."},
	{"reset_on_success", schema.Boolean,
		"`OUTCOME ok` clears the key's counters and gaps under this rule. If the rule has a `budget`, every enforced rule of that" +
			" budget needs this key, and a `by` that counts each caller separately. Otherwise one success would clear what others " +
			"have spent."},
	{"block", oneOrMore(durationValue, MaxSteps),
		"A list of durations. A charge that exhausts a limit blocks the key for the first duration, the next time for the second," +
			" and so on. The last repeats."},
	{"gaps", oneOrMore(durationValue, MaxSteps),
		"The required pauses after the first, second and later admissions. The last repeats. With `charge = \"failure\"`, they " +
			"follow failures, and a key can have only one open hold."},
	{"forget", durationValue,
		"`block` starts over this long after the last block ended, and `gaps` this long after the last pause began. The default " +
			"is `\"24h\"`."},
	{"failure_ratio", ratioKeys.schema,
		"`{ over = 0.3, window = \"5m\", min = 20 }` denies while more than that share of at least `min` (default 20) outcomes " +
			"failed. An outcome counts for the window and up to a tenth longer, here 5 to 5.5 minutes."},
	{"adaptive", adaptiveKeys.schema,
		"Adjusts the rule's one limit, and its burst in proportion, to the reported health of a service. The limit returns to its" +
			" written value when that is edited, or after an hour without reports. See docs/policy-reference.md#signals."},
	{"shed", shedKeys.schema,
		"Denies the least important calls first as the reported load rises, with a wait of 1 s. A call is denied if load ≥ `from`" +
			" and its priority > 5 − (load − `from`) / `step`. Priority 0 is never denied."},
	{"mode", schema.Enum(modeNames...),
		"`enforce` (default) denies. `shadow` admits, and counts the would-be denial. `flag` also names the rule in the reply, or" +
			" in a gateway's header. Shadow and flag rules are skipped where an enforced rule would return an error. Their usage and " +
			"blocks carry over when you enforce the rule, but with a `budget` they use separate counters. See docs/gateways.md."},
	{"rollout", numberTo(100),
		"The percentage of keys for which `mode` applies, by a stable hash. The others are in shadow mode."},
	{"reason", schema.Enum(reasonNames[:Blocked]...),
		"The reason that a denial reports: `rate` (default), `quota`, `budget` (default with `budget`) or `overload` (default " +
			"with `shed`)."},
	{"replaces", oneOrMore(nameValue, MaxRules),
		"Rules that are skipped when this one applies and is enforced, in any descriptor of the call. They must not form a cycle." +
			" See docs/envoy.md."},
	{"anchor", nameValue, "The attribute that holds each caller's billing day. See docs/billing.md."},
	{"keep", durationValue, "Records totals, and retains each for this long after its period. See docs/billing.md."},
	{"bill", schema.String, `The one period of the totals, whatever a caller's limits, such as "month" or "month,tz=Europe/Berlin". It needs keep.`},
	{"notify", oneOrMore(integerFrom(1).With("maximum", maxShare), MaxNotify), "Shares of a calendar limit, in percent, at which to raise an event."},
	{"notify_left", oneOrMore(integerFrom(0).With("maximum", int64(maxMark)), MaxNotify), "Units left of the allowance plus credits at which to raise an event."},
})

var ratioKeys = defineKeys([]string{"over", "window"}, []keyDefinition{
	{"over", numberTo(0.999999), "The share of failures above which the rule denies."},
	{"window", durationValue, "How long an outcome counts."},
	{"min", integerFrom(1), "The fewest outcomes that can cause a denial. Default: 20."},
})

var adaptiveKeys = defineKeys([]string{"signal", "max"}, []keyDefinition{
	{"signal", nameValue, "The name under which the service reports."},
	{"min", integerFrom(0), "The lowest limit. 0 allows a pause. Default: 1."},
	{"max", integerFrom(1), "The highest limit."},
	{"step", integerFrom(1), "Added to the limit while the service is healthy. Default: 10."},
	{"factor", numberTo(0.999), "Multiplies the limit while the service is unhealthy. Default: 0.7."},
	{"interval", durationValue,
		"The time between two changes, up to 30 minutes. Only the first report in each interval counts; it may be 10% early. " +
			"Default: \"10s\"."},
	{"increase_below", thresholdKeys.schema,
		"The service is healthy if all reported values are below these. Default: `{ p99_ms = 200, errors = 0.01 }`."},
	{"decrease_above", thresholdKeys.schema,
		"The service is unhealthy if a reported value is above these. Default: `{ p99_ms = 500, errors = 0.05 }`."},
})

var thresholdKeys = defineKeys(nil, []keyDefinition{
	{"p99_ms", numberTo(maxP99), "The 99th percentile of latency, in milliseconds."},
	{"errors", numberTo(1), "The share of calls that fail."},
})

var shedKeys = defineKeys([]string{"signal"}, []keyDefinition{
	{"signal", nameValue, "The name under which the service reports its load."},
	{"priority", schema.String, `The attribute that holds the priority. Default: "priority".`},
	{"priorities", schema.Map(integerFrom(0)), "Names for priorities, as in `{ checkout = 1, search = 3 }`."},
	{"from", numberTo(maxLoad), "The load at which shedding starts. Default: 0.8."},
	{"step", numberTo(maxLoad), "The difference in load between two priorities. Default: 0.1."},
	{"stale", durationValue, "The age at which a load is ignored, up to an hour. Default: \"30s\"."},
})
