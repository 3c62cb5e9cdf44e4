package client

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// The commands about callers share this path. They never fall back.

// Caller names the key that a rule of a policy counts for some attributes. Their values are those of a check.
type Caller struct {
	Policy, Rule string
	Attrs        Attrs
}

// operation is a command, or the first error in building it.
type operation struct {
	args []any
	err  error
}

// looksPrinted matches the values that these commands would read as a printed key, unless a zero byte precedes them.
var looksPrinted = regexp.MustCompile(`(?s)^["\x00]| .*=|#[0-9a-f]{32}$`)

// about begins an operation with some words, then the caller.
func about(who Caller, words ...any) operation {
	op := operation{append(words, who.Policy), (&Request{Policy: who.Policy, Attrs: who.Attrs}).validate()}
	if who.Policy == "" || strings.Contains(who.Rule, "=") {
		op.err = errors.New("limitd: the call needs a policy, and the name of a rule cannot contain =")
	}
	if who.Rule != "" {
		op.args = append(op.args, who.Rule)
	}
	literal := Attrs{}
	for name, value := range who.Attrs {
		if looksPrinted.MatchString(value) {
			value = "\x00" + value
		}
		literal[name] = value
	}
	op.args = literal.appendTo(op.args...)
	return op
}

// aboutRule is about for commands that need a rule.
func aboutRule(who Caller, words ...any) operation {
	if who.Rule == "" {
		return operation{err: errors.New("limitd: the call needs Caller.Rule")}
	}
	return about(who, words...)
}

func (op operation) with(args ...any) operation {
	op.args = slices.Concat(op.args, args)
	return op
}

// option adds an option unless its value is empty.
func (op operation) option(name, value string) operation {
	if value == "" {
		return op
	}
	return op.with(name, value)
}

func (op operation) ttl(d time.Duration) operation {
	switch d {
	case 0:
		return op
	case Never:
		return op.with("TTL", "forever")
	}
	return op.with("TTL", millis(min(d, forever)))
}

// perform sends an operation, again after a lost reply if it is repeatable, and reads the reply, which read gets as a list of one.
func perform[T any](ctx context.Context, c *Client, op operation, repeatable bool, read func(p *parser, reply []any) T) (result T, err error) {
	if op.err != nil {
		return result, op.err
	}
	if len(fmt.Sprint(op.args...)) > maxRequestBytes || len(op.args) > 2*maxRequestParts {
		return result, errTooLarge
	}
	reply, err := c.do(ctx, repeatable, op.args...)
	if err != nil {
		return result, err
	}
	p := &parser{}
	parsed := read(p, []any{reply})
	if p.bad {
		return result, fmt.Errorf("limitd: unexpected reply to %s: %.200q", op.args[0], fmt.Sprint(reply))
	}
	return parsed, nil
}

// listAll follows the cursor of a listing. page returns the command for a cursor.
func listAll[T any](ctx context.Context, c *Client, page func(cursor string) operation, read func(record) T) (all []T, err error) {
	for cursor := "0"; ; {
		rows, err := perform(ctx, c, page(cursor), true, func(p *parser, reply []any) []T {
			reply = field[[]any](p, reply, 0)
			cursor = field[string](p, reply, 0)
			return readRows(p, field[[]any](p, reply, 1), read)
		})
		if err != nil {
			return nil, err
		}
		all = append(all, rows...)
		if cursor == "0" {
			return all, nil
		}
	}
}

func readRows[T any](p *parser, list []any, read func(record) T) (rows []T) {
	for i := range list {
		rows = append(rows, read(p.record(list, i)))
	}
	return rows
}

func readCount(p *parser, reply []any) int64 { return field[int64](p, reply, 0) }

// readWarning returns what follows the OK of a reply.
func readWarning(p *parser, reply []any) string {
	text := strings.TrimPrefix(field[string](p, reply, 0), "OK")
	for _, link := range []string{", but ", ", and ", "; note that "} {
		text = strings.TrimPrefix(text, link)
	}
	return text
}

// record is a reply of names and values.
type record struct {
	p     *parser
	pairs []any
}

func (p *parser) record(list []any, i int) record { return record{p, field[[]any](p, list, i)} }

// at returns the position of a value, or one past the end.
func (r record) at(name string) (i int) {
	for i < len(r.pairs) && r.pairs[i] != name {
		i += 2
	}
	return i + 1
}

func (r record) text(name string) string            { return field[string](r.p, r.pairs, r.at(name)) }
func (r record) number(name string) int64           { return field[int64](r.p, r.pairs, r.at(name)) }
func (r record) duration(name string) time.Duration { return r.p.duration(r.pairs, r.at(name)) }

func (r record) texts(name string) (texts []string) {
	list := field[[]any](r.p, r.pairs, r.at(name))
	for i := range list {
		texts = append(texts, field[string](r.p, list, i))
	}
	return texts
}

// time returns the zero time for null.
func (r record) time(name string) time.Time {
	if i := r.at(name); i < len(r.pairs) && r.pairs[i] == nil {
		return time.Time{}
	}
	t, err := time.Parse(time.RFC3339Nano, r.text(name))
	r.p.bad = r.p.bad || err != nil
	return t
}
