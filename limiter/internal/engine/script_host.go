package engine

import (
	"errors"
	"fmt"
	"strconv"

	"limitd/algo"
	"limitd/internal/store/data"
	"limitd/internal/syntax"
)

// scriptHost runs the commands of a script as calls of the round, under its user's permissions.
type scriptHost struct {
	r        *Round
	outer    *Call
	readOnly bool

	// micros is the last reply of TIME. The scripts of a round share one cluster time, but
	// sliding logs use TIME as a unique member, so each reply is later than the one before.
	micros int64

	call Call
	body Body
}

var (
	errScriptCommand = errors.New("Unknown Redis command called from script")               //lint:ignore ST1005 Redis's text
	errScriptArity   = errors.New("Wrong number of args calling Redis command from script") //lint:ignore ST1005 Redis's text
)

// Call implements script.Host. It lowers the case of args[0] in place.
func (h *scriptHost) Call(args [][]byte) (Reply, int) {
	for i, c := range args[0] {
		if 'A' <= c && c <= 'Z' {
			args[0][i] += 'a' - 'A'
		}
	}
	before := h.r.work()
	reply := h.run(args)
	if log := h.r.e.cfg.Refusals; log != nil && reply.Type == ReplyError {
		log.Note(reply.Text, "script")
	}
	return reply, 8 + 2*(h.r.work()-before)
}

func (h *scriptHost) run(args [][]byte) Reply {
	r, c := h.r, &h.call
	switch {
	case string(args[0]) == "time" && len(args) == 1:
		h.micros = max(h.micros+1, r.tx.Now/1e3)
		us := h.micros + r.tx.Offset/1e3
		return data.Array(data.Bulk(strconv.FormatInt(us/1e6, 10)), data.Bulk(strconv.FormatInt(us%1e6, 10)))
	case string(args[0]) == "ping" && len(args) == 1:
		return data.Status("PONG")
	}
	*c = Call{NS: h.outer.NS, Owner: h.outer.Owner}
	reply, err := h.parse(c, args)
	if err != nil {
		return data.Error("ERR " + err.Error())
	}
	if text := h.forbidden(c); text != "" {
		return data.Error(text)
	}
	if c.Op == Take && limitLevel(&c.Limit) > r.tx.Turn.Version || c.Op == Command && c.command().since > r.tx.Turn.Version {
		return data.Error(NeedsUpgrade.Error())
	}
	if c.Op == Command {
		r.runCommand(c, false)
	} else {
		c.place(r.tx.Table)
		operations[c.Op].exec(r, c)
	}
	if c.Status != OK {
		return data.Error(c.ErrorText())
	}
	return reply(c)
}

func (h *scriptHost) forbidden(c *Call) string {
	if h.readOnly && !c.ReadOnly() {
		return "ERR Write commands are not allowed from read-only scripts."
	}
	u, maxKey := h.outer.Body.user(), h.r.e.cfg.MaxKey
	err := u.Authorize(c.Needs())
	for i := 0; err == nil; i++ {
		key, ok := c.KeyAt(i)
		if !ok {
			return ""
		}
		if err = u.Authorize(0, key); maxKey > 0 && len(key) > maxKey {
			return fmt.Sprintf("ERR key is too long: %d bytes are more than limits.max_key = %d", len(key), maxKey)
		}
	}
	return "NOPERM " + err.Error()
}

// keyOps are the commands on whole keys.
var keyOps = map[string]struct {
	op    Op
	reply func(*Call) Reply
}{
	"del": {Reset, numberReply}, "unlink": {Reset, numberReply}, "exists": {Exists, numberReply},
	"type": {Type, func(c *Call) Reply { return data.Status(TypeName(c.N)) }},
	"ttl":  {TTL, func(c *Call) Reply { return data.Int(TTLSeconds(c.N)) }},
	"pttl": {TTL, func(c *Call) Reply { return data.Int(TTLMillis(c.N)) }},
}

func numberReply(c *Call) Reply { return data.Int(c.N) }

// parse fills in the call for a command, and returns what makes its reply.
func (h *scriptHost) parse(c *Call, args [][]byte) (func(*Call) Reply, error) {
	if cmd := commands[string(args[0])]; cmd != nil && cmd.inScripts != nil {
		if !cmd.inScripts(len(args) - 1) {
			return nil, errScriptArity
		}
		c.Op, c.Body, h.body = Command, &h.body, Body{Args: args, User: h.outer.Body.User, command: cmd}
		return func(c *Call) Reply { return c.Body.Reply }, nil
	}
	if x, ok := keyOps[string(args[0])]; ok {
		if len(args) < 2 || len(args) > 2 && (x.op == Type || x.op == TTL) {
			return nil, errScriptArity
		}
		c.Op, c.Key, c.More = x.op, args[1], args[2:]
		return x.reply, nil
	}
	switch string(args[0]) {
	case "cl.throttle", "rl.throttle":
		return throttleReply, parseThrottle(c, args)
	case "rl.take", "rl.peek":
		return takeReply, h.parseTake(c, args)
	}
	if note := h.r.e.cfg.Unsupported; note != nil {
		note(args[0])
	}
	return nil, fmt.Errorf("%w: limitd does not support '%s' in scripts", errScriptCommand, syntax.Quoted(args[0]))
}

func parseThrottle(c *Call, args [][]byte) (err error) {
	if len(args) != 5 && len(args) != 6 {
		return errScriptArity
	}
	c.Key = args[1]
	c.Limit, c.Cost, err = syntax.Throttle(args[2:])
	return err
}

func throttleReply(c *Call) Reply {
	v, retry := &c.Verdict, int64(-1)
	if v.RetryAfter > 0 {
		retry = algo.CeilSeconds(v.RetryAfter)
	}
	return data.Array(data.Bool(!v.Allowed), data.Int(v.Limit), data.Int(v.Remaining), data.Int(retry), data.Int(algo.CeilSeconds(v.ResetAfter)))
}

func (h *scriptHost) parseTake(c *Call, args [][]byte) (err error) {
	if len(args) < 3 {
		return errScriptArity
	}
	if c.Limit, err = h.r.e.limits.Parse(args[2]); err != nil {
		return fmt.Errorf("limit %w", err)
	}
	var o syntax.Options
	if err := o.Read(args[3:], syntax.Cost|syntax.Peek|syntax.ID|syntax.Force, 0); err != nil {
		return err
	}
	c.Key, c.Cost, c.ID, c.Force = args[1], o.Cost, o.ID, o.Has(syntax.Force)
	c.Peek = o.Has(syntax.Peek) || string(args[0]) == "rl.peek"
	return c.CheckOptions(0)
}

func takeReply(c *Call) Reply {
	v := &c.Verdict
	reply := data.Array(data.Bool(v.Allowed), data.Int(v.Limit), data.Int(v.Remaining))
	for _, ns := range []int64{v.RetryAfter, v.ResetAfter, v.Delay, c.At} {
		reply.Items = append(reply.Items, data.Int(Millis(ns)))
	}
	return reply
}
