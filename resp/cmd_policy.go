package resp

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/internal/wire"
)

var (
	noteArg         = argument{name: "text", kind: "string", token: "NOTE", optional: true}
	withWarningsArg = argument{name: "withwarnings", kind: "pure-token", token: "WITHWARNINGS", optional: true}
)

func policyCommands() []*command {
	const reads = MayRead | MayPolicy
	return limitGroup([]*command{{name: "rl.policy", arity: -2, summary: "Commands about policies.", subs: []*command{
		blocking(policySet, &command{
			name: "rl.policy|set", arity: -3, needs: MayPolicy, flags: "write admin",
			args: []argument{
				{name: "document", kind: "string"}, {name: "version", kind: "integer", token: "IFVERSION", optional: true},
				{name: "text", kind: "string", token: "MESSAGE", optional: true}, withWarningsArg,
			},
			summary: "Replaces the policy document and returns its version.",
		}),
		blocking(policyReview, &command{
			name: "rl.policy|review", since: "0.4.0", arity: -3, needs: reads, flags: "readonly",
			args: []argument{{name: "change", kind: "oneof", oneOf: []argument{
				{name: "document", kind: "string"}, {name: "version", kind: "integer", token: "VERSION"},
			}}},
			summary: "Returns the warnings that a document or a rollback would cause. Changes nothing.",
		}),
		blocking(policyGet, &command{
			name: "rl.policy|get", arity: -2, needs: reads, flags: "readonly", args: []argument{{name: "version", kind: "integer", optional: true}},
			summary: "Returns the current or an earlier document.",
		}),
		blocking(policyList, &command{name: "rl.policy|list", arity: 2, needs: usesPolicies, flags: "readonly", summary: "Returns the names of the policies."}),
		blocking(policyHistory, &command{name: "rl.policy|history", arity: 2, needs: reads, flags: "readonly", summary: "Returns the stored versions, newest first."}),
		blocking(policyRollback, &command{
			name: "rl.policy|rollback", arity: -3, needs: MayPolicy, flags: "write admin", args: []argument{{name: "version", kind: "integer"}, withWarningsArg},
			summary: "Applies an earlier document as a new version.",
		}),
		{
			name: "rl.policy|override", arity: -2, ask: policyOverride, needs: auth.MayAct, flags: "write denyoom admin",
			args: []argument{policyArg, {name: "rule", kind: "string"}, attrsArg, {name: "change", kind: "oneof", oneOf: []argument{
				{name: "set", kind: "block", oneOf: []argument{{name: "limit", kind: "string", token: "LIMITS", multiple: true}, {name: "duration", kind: "string", token: "TTL"}}},
				{name: "delete", kind: "pure-token", token: "DELETE"},
			}}, noteArg},
			summary: "Replaces a rule's limits for one caller, until the TTL is over.",
		},
		blocking(policyOverrides, &command{
			name: "rl.policy|overrides", arity: -3, needs: reads, flags: "readonly", args: []argument{policyArg, {name: "cursor", kind: "integer", optional: true}},
			summary: "Returns the next cursor and a page of a policy's overrides.",
		}),
		{
			name: "rl.policy|reset", arity: -3, ask: policyReset, needs: auth.MayAct, flags: "write admin",
			args:    []argument{policyArg, {name: "rule", kind: "string", optional: true}, attrsArg, noteArg},
			summary: "Clears one caller's counters and blocks.",
		},
	}}})
}

// optionalNumber reads the last argument, which may be absent.
func optionalNumber(name string, args [][]byte, absent int64) (int64, error) {
	if len(args) == 0 {
		return absent, nil
	}
	if n, ok := wire.ParseInt(args[0]); ok && n >= 0 && len(args) == 1 {
		return n, nil
	}
	return 0, fmt.Errorf("%s must be one whole number, 0 or more", name)
}

func policySet(c *client, dst []byte, args [][]byte) ([]byte, error) {
	var ifVersion [][]byte
	var message []byte
	var withWarnings bool
	for rest := args[3:]; len(rest) > 0; {
		switch {
		case len(rest) > 1 && wire.Is(rest[0], "ifversion") && ifVersion == nil:
			ifVersion, rest = rest[1:2], rest[2:]
		case len(rest) > 1 && wire.Is(rest[0], "message") && message == nil:
			message, rest = rest[1], rest[2:]
		case wire.Is(rest[0], "withwarnings") && !withWarnings:
			withWarnings, rest = true, rest[1:]
		default:
			return nil, errors.New("use RL.POLICY SET document [IFVERSION n] [MESSAGE text] [WITHWARNINGS], with the whole document as one argument")
		}
	}
	version, err := optionalNumber("IFVERSION", ifVersion, service.AnyVersion)
	if err != nil {
		return nil, err
	}
	if withWarnings {
		review, err := c.srv.svc.SetPoliciesWithWarnings(c.user(), args[2], version, string(message))
		return c.p().appendValue(dst, reflect.ValueOf(review)), err
	}
	version, err = c.srv.svc.SetPolicies(c.user(), args[2], version, string(message))
	return wire.AppendInt(dst, version), err
}

func policyReview(c *client, dst []byte, args [][]byte) ([]byte, error) {
	if len(args) == 3 {
		review, err := c.srv.svc.ReviewPolicies(c.user(), args[2])
		return c.p().appendValue(dst, reflect.ValueOf(review)), err
	}
	if !wire.Is(args[2], "version") {
		return nil, errors.New("use RL.POLICY REVIEW document, with the whole document as one argument, or RL.POLICY REVIEW VERSION n")
	}
	version, err := optionalNumber("version", args[3:], 0)
	if err != nil {
		return nil, err
	}
	review, err := c.srv.svc.ReviewRollBack(c.user(), version)
	return c.p().appendValue(dst, reflect.ValueOf(review)), err
}

func policyGet(c *client, dst []byte, args [][]byte) ([]byte, error) {
	version, err := optionalNumber("version", args[2:], service.AnyVersion)
	if err != nil {
		return nil, err
	}
	text, version, err := c.srv.svc.PolicyDocument(c.user(), version)
	if version == 0 {
		return c.p().null(dst), err
	}
	return redcon.AppendBulkString(dst, text), nil
}

func policyList(c *client, dst []byte, _ [][]byte) ([]byte, error) {
	names, err := c.srv.svc.PolicyNames(c.user())
	return appendStrings(dst, names), err
}

func policyHistory(c *client, dst []byte, _ [][]byte) ([]byte, error) {
	versions, err := c.srv.svc.PolicyHistory(c.user())
	dst = redcon.AppendArray(dst, len(versions))
	for _, v := range versions {
		dst = appendPair(appendIntPair(c.p().mapOf(dst, 6+oneIf(v.Message != "")), "version", v.Version), "time", v.Time.Format(time.RFC3339))
		dst = appendPair(appendPair(dst, "user", v.User), "sha256", v.SHA256)
		dst = appendIntPair(appendIntPair(dst, "bytes", int64(v.Bytes)), "rollback_of", v.RollbackOf)
		if v.Message != "" {
			dst = appendPair(dst, "message", v.Message)
		}
	}
	return dst, err
}

func policyRollback(c *client, dst []byte, args [][]byte) ([]byte, error) {
	withWarnings := len(args) == 4 && wire.Is(args[3], "withwarnings")
	if len(args) > 3 && !withWarnings {
		return nil, errors.New("use RL.POLICY ROLLBACK version [WITHWARNINGS]")
	}
	version, err := optionalNumber("version", args[2:3], 0)
	if err != nil {
		return nil, err
	}
	if withWarnings {
		review, err := c.srv.svc.RollBackWithWarnings(c.user(), version)
		return c.p().appendValue(dst, reflect.ValueOf(review)), err
	}
	version, err = c.srv.svc.RollBack(c.user(), version)
	return wire.AppendInt(dst, version), err
}

// splitKey is splitAttrs for a key, which is printed as * if it has no attributes.
func splitKey(args [][]byte) (attrs, rest [][]byte) {
	if len(args) > 0 && string(args[0]) == "*" {
		return nil, args[1:]
	}
	return splitAttrs(args)
}

// cutNote removes a trailing NOTE text.
func cutNote(args [][]byte) (rest [][]byte, note string, found bool) {
	if n := len(args); n >= 2 && wire.Is(args[n-2], "note") {
		return args[:n-2], string(args[n-1]), true
	}
	return args, "", false
}

// policyOverride keeps the plain OK of a form that older releases have. With NOTE, which may be
// empty, or one of the newer values, the reply says what the override drops.
func policyOverride(c *client, args [][]byte) error {
	attrs, rest := splitKey(args[min(4, len(args)):])
	rest, note, noted := cutNote(rest)
	var limits []string
	var ttl string
	switch n := len(rest); {
	case n == 1 && wire.Is(rest[0], "delete"):
	case n >= 4 && wire.Is(rest[0], "limits") && wire.Is(rest[n-2], "ttl") && len(rest[n-1]) > 0:
		for _, l := range rest[1 : n-2] {
			limits = append(limits, string(l))
		}
		if wire.Is(rest[1], service.Unlimited) {
			limits[0], noted = service.Unlimited, true
		}
		ttl = string(rest[n-1])
		noted = noted || service.IsForever(ttl)
	default:
		return errors.New("use RL.POLICY OVERRIDE policy rule [name=value ...], then LIMITS limit [limit ...] TTL duration, or DELETE, and then [NOTE text]")
	}
	who := service.Caller{Policy: string(args[2]), Rule: string(args[3]), Attrs: appendAttrs(nil, attrs)}
	if noted {
		return c.gather(typed, service.NotedOverrideCall(who, limits, ttl, note))
	}
	return c.gather(typed, service.OverrideCall(who.Policy, who.Rule, who.Attrs, limits, ttl))
}

func policyOverrides(c *client, dst []byte, args [][]byte) ([]byte, error) {
	cursor, err := optionalNumber("cursor", args[3:], 0)
	if err != nil {
		return nil, err
	}
	list, next, err := c.srv.svc.Overrides(c.user(), string(args[2]), uint64(cursor))
	return c.p().appendValue(redcon.AppendBulkString(redcon.AppendArray(dst, 2), strconv.FormatUint(next, 10)), reflect.ValueOf(list)), err
}

func policyReset(c *client, args [][]byte) error {
	rule := ""
	rest, note, _ := cutNote(args[3:])
	if len(rest) == 0 { // a rule named note
		rest, note = args[3:], ""
	}
	if len(rest) > 0 && bytes.IndexByte(rest[0], '=') < 0 {
		rule, rest = string(rest[0]), rest[1:]
	}
	attrs, rest := splitKey(rest)
	if len(rest) > 0 {
		return errors.New("use RL.POLICY RESET policy [rule] [name=value ...] [NOTE text]")
	}
	return c.gather(typed, service.NotedResetCall(service.Caller{Policy: string(args[2]), Rule: rule, Attrs: appendAttrs(nil, attrs)}, note))
}
