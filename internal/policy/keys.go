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
	{"on_error", schema.Enum(onErrorNames...), "What a check does without a quorum. Default: closed."},
	{"on_expiry", schema.Enum(onExpiryNames...), "Whether a hold that is never settled costs nothing, or its estimate. Default: free."},
	{"durability", schema.Enum(durabilityNames...), "Whether a check waits for its commit. Default: that of the user."},
	{"headers", schema.Enum(headerNames...), "The rate limit headers of HTTP responses. Default: all."},
	{"attributes", schema.Map(typeValue), "The type of each attribute that is not text."},
	{"request_headers", schema.Map(nameValue), "For forward-auth: the header that supplies each attribute."},
	{"request_query", schema.Map(nameValue), "For forward-auth: the query parameter that supplies each attribute."},
	{"exempt", conditionValue, "Calls that match are admitted and not counted."},
	{"refunds", schema.Boolean, "A check with an ID stores what a refund needs."},
	{"regional", schema.String.With("pattern", "^0*([1-9]|[1-4][0-9]|50)%$"), `The share of each limit that a non-voter may admit locally, from "1%" to "50%".`},
	{"rule", oneOrMore(ruleKeys.schema, MaxRules), "A call is admitted if every rule that applies admits it."},
})

var ruleKeys = defineKeys([]string{"name"}, []keyDefinition{
	{"name", nameValue, "Unique in the policy."},
	{"by", oneOrMore(schema.String, MaxBy), `The attributes that form the key. "user|ip" takes the first that is present. Default: one global counter.`},
	{"when", conditionValue, "The rule applies only to calls that match."},
	{"unless", conditionValue, "The rule does not apply to calls that match."},
	{"missing", schema.Enum(missingNames...), "What happens if a call lacks an attribute that the rule needs. Default: error."},
	{"limits", limitsValue, "A call must fit all of these limits."},
	{"tier_by", nameValue, "The attribute that selects a tier."},
	{"tiers", schema.Map(limitsValue).With("required", []string{"default"}), "The limits of each tier, instead of limits. default can also name a tier."},
	{"budget", nameValue, "Rules that name the same budget share its counters, across policies."},
	{"cost", schema.AnyOf(integerFrom(0), nameValue), "A number, or the attribute that holds the cost. Default: the call's COST."},
	{"max_cost", integerFrom(0), "A higher cost is denied."},
	{"charge", schema.Enum(chargeNames...), "When the cost is charged. Default: now."},
	{"reset_on_success", schema.Boolean, "OUTCOME ok clears the key's counters and gaps."},
	{"block", oneOrMore(durationValue, MaxSteps), "Exhausting a limit blocks the key, for the next of these durations each time."},
	{"gaps", oneOrMore(durationValue, MaxSteps), "The required pause after the first, second and later admissions or failures."},
	{"forget", durationValue, `The quiet time after which block and gaps start over. Default: "24h".`},
	{"failure_ratio", ratioKeys.schema, "Denies while too large a share of the outcomes has failed."},
	{"adaptive", adaptiveKeys.schema, "Adjusts the limit to the reported health of a service."},
	{"shed", shedKeys.schema, "Denies calls by priority as the reported load rises."},
	{"mode", schema.Enum(modeNames...), "shadow only counts denials, and flag also names the rule in the reply. Default: enforce."},
	{"rollout", numberTo(100), "The percentage of keys for which mode applies. The others are in shadow."},
	{"reason", schema.Enum(reasonNames[:Blocked]...), "The reason that a denial gives."},
	{"replaces", oneOrMore(nameValue, MaxRules), "Rules that are skipped when this one applies and is enforced."},
	{"anchor", nameValue, "The attribute that holds each caller's billing day."},
	{"keep", durationValue, "Records totals, and retains each for this long after its period."},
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
	{"min", integerFrom(0), "The lowest limit. Default: 1."},
	{"max", integerFrom(1), "The highest limit."},
	{"step", integerFrom(1), "Added to the limit while the service is healthy. Default: 10."},
	{"factor", numberTo(0.999), "Multiplies the limit while the service is unhealthy. Default: 0.7."},
	{"interval", durationValue, `The time between two changes. Default: "10s".`},
	{"increase_below", thresholdKeys.schema, "The service is healthy if all reported values are below these."},
	{"decrease_above", thresholdKeys.schema, "The service is unhealthy if a reported value is above these."},
})

var thresholdKeys = defineKeys(nil, []keyDefinition{
	{"p99_ms", numberTo(maxP99), "The 99th percentile of latency, in milliseconds."},
	{"errors", numberTo(1), "The share of calls that fail."},
})

var shedKeys = defineKeys([]string{"signal"}, []keyDefinition{
	{"signal", nameValue, "The name under which the service reports its load."},
	{"priority", schema.String, `The attribute that holds the priority. Default: "priority".`},
	{"priorities", schema.Map(integerFrom(0)), "Names for priorities."},
	{"from", numberTo(maxLoad), "The load at which shedding starts. Default: 0.8."},
	{"step", numberTo(maxLoad), "The difference in load between two priorities. Default: 0.1."},
	{"stale", durationValue, `An older load is ignored. Default: "30s".`},
})
