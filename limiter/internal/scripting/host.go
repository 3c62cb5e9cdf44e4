package scripting

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"limitd/algo"
	"limitd/internal/store/data"
	"limitd/internal/syntax"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/state"
	"limitd/limiter/internal/take"
)

// host runs the commands of a script as calls of the round, under its user's permissions.
type host struct {
	r        *Runner
	outer    *call.Call // that runs the script
	readOnly bool
	strayed  error // why the shard has refused a command; the script fails even if it catches that

	// micros is the last reply of TIME. The scripts of a round share one cluster time, but
	// sliding logs use TIME as a unique member, so each reply is later than the one before.
	micros int64

	inner call.Call // memory for the present command
	body  call.Body
	time  [2]call.Reply
}

var (
	errScriptCommand = errors.New("Unknown Redis command called from script")               //lint:ignore ST1005 Redis's text
	errScriptArity   = errors.New("Wrong number of args calling Redis command from script") //lint:ignore ST1005 Redis's text
)

// Call implements script.Host. It lowers the case of args[0] in place.
func (h *host) Call(args [][]byte) (reply call.Reply, steps int) {
	for i, c := range args[0] {
		if 'A' <= c && c <= 'Z' {
			args[0][i] += 'a' - 'A'
		}
	}
	before := h.r.tx.TotalWork()
	h.r.tx.BeforeScriptCommand(h.outer.NS, args)
	reply = h.run(args)
	if log := h.r.cfg.Refusals; log != nil && reply.Type == call.ReplyError {
		log.Note(reply.Text, "script")
	}
	return reply, 8 + 2*(h.r.tx.TotalWork()-before)
}

func (h *host) run(args [][]byte) call.Reply {
	tx, c := h.r.tx, &h.inner
	switch {
	case string(args[0]) == "time" && len(args) == 1:
		h.micros = max(h.micros+1, tx.Now/1e3)
		us := h.micros + tx.Offset/1e3
		h.time[0] = data.Bulk(strconv.FormatInt(us/1e6, 10))
		h.time[1] = data.Bulk(strconv.FormatInt(us%1e6, 10))
		return data.Array(h.time[:]...)
	case string(args[0]) == "ping" && len(args) == 1:
		return data.Status("PONG")
	case string(args[0]) == "ping" && len(args) == 2:
		return data.Bulk(string(args[1]))
	case string(args[0]) == "ping":
		return data.Error("ERR wrong number of arguments for 'ping' command")
	}
	*c = call.Call{NS: h.outer.NS, Owner: h.outer.Owner}
	replyOf, err := h.parse(c, args)
	if err != nil {
		return data.Error("ERR " + err.Error())
	}
	if text := h.forbidden(c); text != "" {
		return data.Error(text)
	}
	if err := h.r.guard.Continue(c); err != nil {
		h.strayed = cmp.Or(h.strayed, err)
		return data.Error(err.Error())
	}
	call.SetError(c, h.decide(c))
	if c.Status != call.OK {
		return data.Error(c.ErrorText())
	}
	if c.Op == call.Take && h.r.cfg.Observer != nil {
		h.r.cfg.Observer.Decided(c)
	}
	return replyOf(c)
}

// decide runs a call that parse has made.
func (h *host) decide(c *call.Call) error {
	tx, taker := h.r.tx, h.r.taker
	if c.Op == call.Command {
		return h.runCommand(c)
	}
	call.Place(c, tx.Table)
	switch c.Op {
	case call.Take:
		if call.LimitLevel(&c.Limit) > tx.Turn.Version {
			return call.NeedsUpgrade
		}
		return taker.Take(c)
	case call.Reset:
		return taker.Reset(c)
	}
	return taker.Read(c)
}

// runCommand discards the writes of a command that fails, because the script may go on after it.
func (h *host) runCommand(c *call.Call) error {
	tx := h.r.tx
	if call.CommandOf(c).Since > tx.Turn.Version {
		return call.NeedsUpgrade
	}
	sp := tx.Savepoint()
	reply, err := h.r.Run(c)
	c.Body.Reply = reply
	if err == nil {
		err = tx.Err()
	}
	if err != nil || reply.Type == call.ReplyError {
		tx.Rollback(sp)
		return err
	}
	tx.Release()
	return nil
}

// forbidden returns the error for a call that the script may not make, or "".
func (h *host) forbidden(c *call.Call) string {
	if h.readOnly && !c.ReadOnly() {
		return "ERR Write commands are not allowed from read-only scripts."
	}
	u, maxKey := call.UserOf(h.outer), h.r.cfg.MaxKey
	err := u.Authorize(c.Needs())
	for i := 0; err == nil; i++ {
		key, ok := c.KeyAt(i)
		if !ok {
			return ""
		}
		if maxKey > 0 && len(key) > maxKey {
			return fmt.Sprintf("ERR key is too long: %d bytes are more than limits.max_key = %d", len(key), maxKey)
		}
		err = u.Authorize(0, key)
	}
	return "NOPERM " + err.Error()
}

// replyFunc makes the reply of a command from its answered call.
type replyFunc func(*call.Call) call.Reply

// keyOps are the commands on whole keys.
var keyOps = map[string]struct {
	op    call.Op
	reply replyFunc
}{
	"del":    {call.Reset, numberReply},
	"unlink": {call.Reset, numberReply},
	"exists": {call.Exists, numberReply},
	"type":   {call.Type, func(c *call.Call) call.Reply { return data.Status(take.TypeName(c.N)) }},
	"ttl":    {call.TTL, func(c *call.Call) call.Reply { return data.Int(take.TTLSeconds(c.N)) }},
	"pttl":   {call.TTL, func(c *call.Call) call.Reply { return data.Int(take.TTLMillis(c.N)) }},
}

func numberReply(c *call.Call) call.Reply  { return data.Int(c.N) }
func commandReply(c *call.Call) call.Reply { return c.Body.Reply }

// parse fills in the call for a command, and returns what makes its reply.
func (h *host) parse(c *call.Call, args [][]byte) (replyFunc, error) {
	h.body = call.Body{Args: args, User: h.outer.Body.User}
	c.Body = &h.body
	if cmd := call.CommandOf(c); cmd.InScripts != nil {
		if !cmd.InScripts(len(args) - 1) {
			return nil, errScriptArity
		}
		c.Op = call.Command
		return commandReply, nil
	}
	c.Body = nil
	if x, ok := keyOps[string(args[0])]; ok {
		takesOne := x.op == call.Type || x.op == call.TTL
		if len(args) < 2 || (takesOne && len(args) > 2) {
			return nil, errScriptArity
		}
		c.Op = x.op
		c.Key = args[1]
		c.More = args[2:]
		return x.reply, nil
	}
	switch string(args[0]) {
	case "time": // with arguments
		return nil, errScriptArity
	case "cl.throttle", "rl.throttle":
		return throttleReply, parseThrottle(c, args)
	case "rl.take", "rl.peek":
		return takeReply, h.parseTake(c, args)
	}
	if note := h.r.cfg.Unsupported; note != nil {
		note(args[0])
	}
	return nil, fmt.Errorf("%w: limitd does not support '%s' in scripts", errScriptCommand, syntax.Quoted(args[0]))
}

func parseThrottle(c *call.Call, args [][]byte) (err error) {
	if len(args) != 5 && len(args) != 6 {
		return errScriptArity
	}
	c.Key = args[1]
	c.Limit, c.Cost, err = syntax.Throttle(args[2:])
	return err
}

func throttleReply(c *call.Call) call.Reply {
	v, retry := &c.Verdict, int64(-1)
	if v.RetryAfter > 0 {
		retry = algo.CeilSeconds(v.RetryAfter)
	}
	return data.Array(data.Bool(!v.Allowed), data.Int(v.Limit), data.Int(v.Remaining), data.Int(retry), data.Int(algo.CeilSeconds(v.ResetAfter)))
}

func (h *host) parseTake(c *call.Call, args [][]byte) (err error) {
	if len(args) < 3 {
		return errScriptArity
	}
	c.Limit, err = h.r.tx.Config.Parse(args[2])
	if err != nil {
		return fmt.Errorf("limit %w", err)
	}
	var o syntax.Options
	if err := o.Read(args[3:], syntax.Cost|syntax.Peek|syntax.ID|syntax.Force, 0); err != nil {
		return err
	}
	c.Key = args[1]
	c.Cost = o.Cost
	c.ID = o.ID
	c.Force = o.Has(syntax.Force)
	c.Peek = o.Has(syntax.Peek) || string(args[0]) == "rl.peek"
	return c.CheckOptions(0)
}

func takeReply(c *call.Call) call.Reply {
	v := &c.Verdict
	reply := data.Array(data.Bool(v.Allowed), data.Int(v.Limit), data.Int(v.Remaining))
	for _, ns := range []int64{v.RetryAfter, v.ResetAfter, v.Delay, c.At} {
		reply.Items = append(reply.Items, data.Int(state.Millis(ns)))
	}
	return reply
}
