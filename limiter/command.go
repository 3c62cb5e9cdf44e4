package limiter

import (
	"encoding/binary"

	"limitd/fsm"
)

// command is a row of the table behind [Command], the generic operation: arguments in,
// a typed reply out. It runs on the leader, and an error reply discards its writes.
type command struct {
	since    uint8 // the entry version that all members must read
	keys     int   // how many of the first arguments are keys
	args     int   // how many it needs at least
	readOnly bool
	frees    bool // it can return capacity
	run      func(r *round, c *Call, args [][]byte) Reply
}

// Names of the [Command] operations on policies, with their arguments and replies.
const (
	CommandPolicySet      = "policy.set"      // text, user, expected version or "": the version
	CommandPolicyRollback = "policy.rollback" // version, user: the new version
	CommandPolicyGet      = "policy.get"      // version or "": the version and its text
	CommandPolicyList     = "policy.list"     // the names, as JSON
	CommandPolicyHistory  = "policy.history"  // []PolicyVersion, as JSON
	CommandExplain        = "policy.explain"  // policy, cost, name=value...: []RuleState, as JSON
	CommandOverride       = "policy.override" // policy, rule, ttl, limits joined by ";", name=value...
	CommandPolicyReset    = "policy.reset"    // policy, rule or "", name=value...
	CommandSignal         = "signal"          // name, name=value...
)

var commands = map[string]command{
	CommandCalendar:       {since: fsm.VersionTxn, frees: true, run: (*round).setCalendar},
	CommandCalendarOffset: {since: fsm.VersionTxn, readOnly: true, run: (*round).calendarOffset},
	CommandPolicySet:      {since: fsm.VersionTxn, args: 3, frees: true, run: (*round).setPolicies},
	CommandPolicyRollback: {since: fsm.VersionTxn, args: 2, frees: true, run: (*round).rollBack},
	CommandPolicyGet:      {since: fsm.VersionTxn, args: 1, readOnly: true, run: (*round).getPolicies},
	CommandPolicyList:     {since: fsm.VersionTxn, readOnly: true, run: (*round).listPolicies},
	CommandPolicyHistory:  {since: fsm.VersionTxn, readOnly: true, run: (*round).policyHistory},
	CommandExplain:        {since: fsm.VersionTxn, args: 2, readOnly: true, run: onPolicy(1, (*round).explain)},
	CommandOverride:       {since: fsm.VersionTxn, args: 4, frees: true, run: onPolicy(3, (*round).setOverride)},
	CommandPolicyReset:    {since: fsm.VersionTxn, args: 2, frees: true, run: onPolicy(1, (*round).resetCaller)},
	CommandSignal:         {since: fsm.VersionTxn, args: 1, frees: true, run: (*round).signal},
}

// command returns the row that the call names, or a zero row.
func (c *Call) command() command {
	if len(c.Body.Args) == 0 {
		return command{}
	}
	return commands[string(c.Body.Args[0])]
}

func (r *round) command(c *Call) {
	cmd := c.command()
	if cmd.run == nil || len(c.Body.Args) <= max(cmd.keys, cmd.args) {
		c.Status = Unsupported
		return
	}
	sp := r.tx.Savepoint()
	if c.Body.Reply = cmd.run(r, c, c.Body.Args[1:]); c.Body.Reply.Type == ReplyError || c.Status != OK {
		c.changes = false
		r.tx.Rollback(sp)
		return
	}
	r.tx.Release()
	if !cmd.readOnly {
		r.agreed(c)
	}
}

// ReplyType is the type of a [Reply]. The values are sent between nodes: never renumber.
type ReplyType uint8

const (
	ReplyNull   ReplyType = iota
	ReplyInt              // Int
	ReplyBulk             // Text
	ReplyStatus           // Text, such as OK
	ReplyError            // Text, beginning with the error prefix
	ReplyArray            // Items
)

// Reply is the answer of a [Command], independent of the client's protocol.
type Reply struct {
	Type  ReplyType
	Int   int64
	Text  string
	Items []Reply
}

// maxReplyDepth bounds the nesting of arrays in a forwarded reply.
const maxReplyDepth = 16

var commandArgs = codec{
	func(dst []byte, c *Call) []byte { return appendList(dst, c.Body.Args) },
	func(r *frameReader, c *Call) { c.Body = &Body{Args: r.list(fsm.MaxState)} },
}

var commandAnswer = codec{
	func(dst []byte, c *Call) []byte { return c.Body.Reply.append(dst) },
	func(r *frameReader, c *Call) { c.Body.Reply = r.reply(0) },
}

func (v *Reply) append(dst []byte) []byte {
	dst = append(dst, byte(v.Type))
	switch v.Type {
	case ReplyInt:
		dst = binary.AppendVarint(dst, v.Int)
	case ReplyBulk, ReplyStatus, ReplyError:
		dst = appendString(dst, v.Text)
	case ReplyArray:
		dst = binary.AppendUvarint(dst, uint64(len(v.Items)))
		for i := range v.Items {
			dst = v.Items[i].append(dst)
		}
	}
	return dst
}

func (r *frameReader) reply(depth int) (v Reply) {
	switch v.Type = ReplyType(r.byte()); {
	case v.Type > ReplyArray || depth > maxReplyDepth:
		r.fail()
	case v.Type == ReplyInt:
		v.Int = r.varint()
	case v.Type == ReplyArray:
		for n := r.count(len(r.b)); n > 0 && !r.bad; n-- {
			v.Items = append(v.Items, r.reply(depth+1))
		}
	case v.Type != ReplyNull:
		v.Text = string(r.bytes(fsm.MaxState))
	}
	return v
}
