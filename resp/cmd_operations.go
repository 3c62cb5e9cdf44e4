package resp

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/internal/syntax"
	"limitd/internal/wire"
	"limitd/limiter"
)

// The commands for bans, credits, usage, holds and events. Each is some leading words, then
// attributes, then options that have one value.

// operation describes such a command.
type operation struct {
	name    string
	words   []string // required
	attrs   bool
	options []string // "TTL duration"; with a leading ! it is required
	needs   Permission
	summary string
	run     func(c *client, dst []byte, q *operands) ([]byte, error)
}

// operands holds the arguments of an operation.
type operands struct {
	words   []string
	attrs   []policy.Attr
	options map[string]string
	err     error // of an empty option, or of the first bad number
}

const lists = MayRead | auth.MayAct

func operationCommands() []*command {
	ofRule, note, cursor := []string{"policy", "rule"}, "NOTE text", "CURSOR cursor"
	group := func(name, summary string, ops ...operation) *command {
		cmd := &command{name: name, arity: -2, summary: summary}
		for _, op := range ops {
			cmd.subs = append(cmd.subs, op.command())
		}
		return cmd
	}
	return limitGroup(append([]*command{
		group("rl.ban", "Commands about bans.",
			operation{"rl.ban|add", []string{"policy"}, true, []string{"TTL duration|forever", note}, auth.MayAct, "Denies every check that carries a value.", banAdd},
			operation{"rl.ban|del", []string{"policy"}, true, []string{note}, auth.MayAct, "Removes a ban.", banDel},
			operation{"rl.ban|list", []string{"?policy"}, false, []string{cursor}, lists, "Returns the next cursor and a page of bans.", banList},
		).addedIn("0.3.0"),
		group("rl.credit", "Commands about credits.",
			operation{"rl.credit|add", ofRule, true, []string{"!UNITS units", "TTL duration|forever", "ID token", note}, auth.MayAct, "Grants a caller units beyond their allowance.", creditAdd},
			operation{"rl.credit|revoke", ofRule, true, []string{"!ID token", note}, auth.MayAct, "Takes back what is left of a grant.", creditRevoke},
			operation{"rl.credit|list", ofRule, true, nil, lists, "Returns a caller's grants.", creditList},
		).addedIn("0.3.0"),
		group("rl.holds", "Commands about the holds of all users.",
			operation{"rl.holds|list", ofRule, true, []string{cursor}, lists, "Returns the next cursor and a page of a caller's live holds.", holdsList},
			operation{"rl.holds|cancel", ofRule, true, []string{"!ID token", note}, auth.MayAct, "Cancels a hold of a caller.", holdsCancel},
			operation{"rl.holds|listkey", []string{"key"}, false, []string{cursor}, MayLimit | MayRead, "Returns the next cursor and a page of a key's live holds.", holdsListKey},
			operation{"rl.holds|cancelkey", []string{"key"}, false, []string{"!ID token", note}, MayLimit | MaySupport, "Cancels a hold on a key.", holdsCancelKey},
		).addedIn("0.3.0"),
		operation{"rl.usage", []string{"policy"}, true, []string{"RULE rule", "STATE state", "OVER percent", "PERIOD period", "ENDED yes", "ENDEDFROM date", "ENDEDBEFORE date", cursor, "COUNT count"}, lists,
			"Returns the next cursor and a page of what callers have used.", usage}.command().addedIn("0.3.0"),
		operation{"rl.events", nil, true, []string{"POLICY policy", "AFTER id", "SINCE duration", "COUNT count", "LAST count", "WAIT duration"}, lists,
			"Returns the next events.", events}.command().addedIn("0.3.0"),
	}, correctionCommands()...))
}

func (op operation) command() *command {
	skip := 1 + strings.Count(op.name, "|")
	cmd := &command{name: op.name, arity: -skip, needs: op.needs, flags: "readonly", summary: op.summary}
	if op.needs&MayRead == 0 {
		cmd.flags = "write admin"
	}
	usage := []string{"use", strings.ToUpper(strings.ReplaceAll(op.name, "|", " "))}
	describe := func(arg argument, text string) {
		if cmd.args = append(cmd.args, arg); arg.optional {
			text = "[" + text + "]"
		}
		usage = append(usage, text)
	}
	for _, word := range op.words {
		name, optional := strings.CutPrefix(word, "?")
		describe(argument{name: name, kind: "string", optional: optional}, name)
	}
	if op.attrs {
		describe(attrsArg, "name=value ...")
	}
	for _, option := range op.options {
		option, required := strings.CutPrefix(option, "!")
		token, value, _ := strings.Cut(option, " ")
		describe(argument{name: strings.ToLower(token), kind: "string", token: token, value: value, optional: !required}, option)
	}
	errUsage := errors.New(strings.Join(usage, " "))
	return blocking(func(c *client, dst []byte, args [][]byte) ([]byte, error) {
		q, ok := op.read(args[skip:])
		if !ok {
			return nil, errUsage
		}
		if q.err != nil {
			return nil, q.err
		}
		return op.run(c, dst, q)
	}, cmd)
}

// read accepts attributes before and between the options.
func (op *operation) read(args [][]byte) (q *operands, ok bool) {
	q = &operands{options: map[string]string{}}
	for _, word := range op.words {
		switch optional := word[0] == '?'; {
		case optional && op.omits(args):
			q.words = append(q.words, "")
		case len(args) == 0 || optional && op.attrs && len(args[0]) == 0: // an unset variable must not widen a purge
			return nil, false
		default:
			q.words, args = append(q.words, string(args[0])), args[1:]
		}
	}
	for len(args) > 0 {
		if attrs, rest := splitKey(args); op.attrs && len(rest) < len(args) {
			q.attrs, args = appendAttrs(q.attrs, attrs), rest
			continue
		}
		token := strings.ToUpper(string(args[0]))
		if _, twice := q.options[token]; !op.hasOption(token) || twice || len(args) < 2 {
			return nil, false
		}
		if len(args[1]) == 0 && token != "NOTE" { // an unset variable must not select the default
			q.err = fmt.Errorf("%s is empty; give it a value", token)
			return q, true
		}
		q.options[token], args = string(args[1]), args[2:]
	}
	return q, !slices.ContainsFunc(op.options, func(o string) bool {
		token, _, _ := strings.Cut(o, " ")
		return token[0] == '!' && q.options[token[1:]] == ""
	})
}

func (op *operation) hasOption(token string) bool {
	return slices.ContainsFunc(op.options, func(o string) bool { return strings.HasPrefix(strings.TrimPrefix(o, "!"), token+" ") })
}

// omits reports whether the arguments lack an optional word. One that is named like an option is the
// word if an attribute follows it.
func (op *operation) omits(args [][]byte) bool {
	if !op.attrs || len(args) == 0 {
		return len(args)%2 == 0
	}
	isAttr := func(arg []byte) bool { return bytes.IndexByte(arg, '=') >= 0 }
	return isAttr(args[0]) || len(args) > 1 && op.hasOption(strings.ToUpper(string(args[0]))) && !isAttr(args[1])
}

// number returns the value of an option, or 0 without it.
func (q *operands) number(token string) int64 {
	text, given := q.options[token]
	n, ok := wire.ParseInt([]byte(text))
	if least := int64(oneIf(token == "COUNT" || token == "LAST")); given && (!ok || n < least) && q.err == nil {
		q.err = fmt.Errorf("%s must be a whole number, %d or more", token, least)
	}
	return n
}

func (q *operands) caller() service.Caller {
	return service.Caller{Policy: q.words[0], Rule: q.words[1], Attrs: q.attrs}
}

var errOneValue = errors.New("a ban names exactly one attribute, as name=value")

func banAdd(c *client, dst []byte, q *operands) ([]byte, error) {
	if len(q.attrs) != 1 {
		return nil, errOneValue
	}
	added, err := c.srv.svc.Ban(c.user(), q.words[0], q.attrs[0], q.options["TTL"], q.options["NOTE"])
	if added.Warning != "" {
		return redcon.AppendString(dst, "OK"+limiter.Caution+added.Warning), err
	}
	return redcon.AppendOK(dst), err
}

func banDel(c *client, dst []byte, q *operands) ([]byte, error) {
	if len(q.attrs) != 1 {
		return nil, errOneValue
	}
	n, err := c.srv.svc.Unban(c.user(), q.words[0], q.attrs[0], q.options["NOTE"])
	return wire.AppendInt(dst, n), err
}

// paged answers with the next cursor and a page, unless the operands have a bad number.
func paged[T any](c *client, dst []byte, q *operands, list func(cursor uint64) ([]T, uint64, error)) ([]byte, error) {
	cursor := q.number("CURSOR")
	if q.err != nil {
		return nil, q.err
	}
	rows, next, err := list(uint64(cursor))
	return c.p().appendValue(redcon.AppendBulkString(redcon.AppendArray(dst, 2), strconv.FormatUint(next, 10)), reflect.ValueOf(rows)), err
}

func banList(c *client, dst []byte, q *operands) ([]byte, error) {
	return paged(c, dst, q, func(cursor uint64) ([]limiter.Ban, uint64, error) {
		return c.srv.svc.Bans(c.user(), q.words[0], cursor)
	})
}

func creditAdd(c *client, dst []byte, q *operands) ([]byte, error) {
	grant, err := c.srv.svc.AddCredit(c.user(), q.caller(), q.number("UNITS"), q.options["TTL"], q.options["ID"], q.options["NOTE"])
	return c.p().appendValue(dst, reflect.ValueOf(grant)), err
}

func creditRevoke(c *client, dst []byte, q *operands) ([]byte, error) {
	n, err := c.srv.svc.RevokeCredit(c.user(), q.caller(), q.options["ID"], q.options["NOTE"])
	return wire.AppendInt(dst, n), err
}

func creditList(c *client, dst []byte, q *operands) ([]byte, error) {
	list, err := c.srv.svc.Credits(c.user(), q.caller())
	return c.p().appendValue(dst, reflect.ValueOf(list)), err
}

func holdsList(c *client, dst []byte, q *operands) ([]byte, error) {
	return paged(c, dst, q, func(cursor uint64) ([]limiter.LiveHold, uint64, error) {
		return c.srv.svc.Holds(c.user(), q.caller(), cursor)
	})
}

func holdsListKey(c *client, dst []byte, q *operands) ([]byte, error) {
	return paged(c, dst, q, func(cursor uint64) ([]limiter.LiveHold, uint64, error) {
		return c.srv.svc.HoldsOfKey(c.user(), uint8(c.db.Load()), []byte(q.words[0]), cursor)
	})
}

func holdsCancel(c *client, dst []byte, q *operands) ([]byte, error) {
	live, err := c.srv.svc.CancelHold(c.user(), q.caller(), q.options["ID"], q.options["NOTE"])
	return wire.AppendInt(dst, int64(oneIf(live))), err
}

func holdsCancelKey(c *client, dst []byte, q *operands) ([]byte, error) {
	live, err := c.srv.svc.CancelHoldOfKey(c.user(), uint8(c.db.Load()), []byte(q.words[0]), q.options["ID"], q.options["NOTE"])
	return wire.AppendInt(dst, int64(oneIf(live))), err
}

func usage(c *client, dst []byte, q *operands) ([]byte, error) {
	answer, ended := q.options["ENDED"]
	if ended && !strings.EqualFold(answer, "yes") {
		return nil, fmt.Errorf("ENDED is %.32q; write ENDED yes, or leave it out", answer)
	}
	query := limiter.UsageQuery{
		Rule: q.options["RULE"], Attrs: q.attrs, State: strings.ToLower(q.options["STATE"]), Period: strings.ToLower(q.options["PERIOD"]),
		Ended: ended, EndedFrom: q.options["ENDEDFROM"], EndedBefore: q.options["ENDEDBEFORE"], Over: q.number("OVER"), Count: int(q.number("COUNT")),
	}
	return paged(c, dst, q, func(cursor uint64) ([]limiter.Usage, uint64, error) {
		query.Cursor = cursor
		return c.srv.svc.Usage(c.user(), q.words[0], query)
	})
}

func events(c *client, dst []byte, q *operands) ([]byte, error) {
	count, last := q.number("COUNT"), q.number("LAST")
	query := service.EventQuery{Policy: q.options["POLICY"], Attrs: q.attrs, After: q.number("AFTER"), Since: q.options["SINCE"], Count: max(count, last), Last: last > 0}
	if count > 0 && last > 0 {
		return nil, errors.New("COUNT cannot be used with LAST")
	}
	gone := make(chan struct{})
	if text, waits := q.options["WAIT"]; waits && q.err == nil {
		var d int64
		d, q.err = syntax.Duration("WAIT", []byte(text), limiter.MaxWait)
		if query.Wait = time.Duration(d); c.watch != nil {
			defer c.watch(gone)()
		}
		defer func() { c.stats.began = time.Since(c.srv.started) }() // waiting is not latency
	}
	if q.err != nil {
		return nil, q.err
	}
	page, err := c.srv.svc.Events(c.user(), query, gone)
	return c.p().appendValue(dst, reflect.ValueOf(page)), err
}
