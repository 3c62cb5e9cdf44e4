package engine

import (
	"cmp"
	"hash/maphash"
	"slices"

	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/store/data"
)

// command is a row of the table behind [Command], the generic operation: arguments in,
// a typed reply out. It runs on the leader, and an error reply discards its writes.
type command struct {
	since    uint8 // the entry version that all members must read
	keys     int   // how many of the first arguments are keys
	args     int   // how many it needs at least
	keyStep  int   // if not 0, every n-th argument is a key
	counted  bool  // the first argument is the number of keys, which follow it
	readOnly bool
	frees    bool // it can return capacity
	routine  bool // it changes only records, like a charge, so a round may open above it
	run      func(r *Round, c *Call, args [][]byte) Reply

	needs  auth.Permission // of data commands and scripts; the service authorizes the others
	script naming          // it runs a script

	inScripts func(args int) bool // whether a script may pass that many arguments; nil: scripts cannot call it
}

func exactly(n int) func(int) bool { return func(args int) bool { return args == n } }

// Names of the [Command] operations on policies, with their arguments and replies.
const (
	CommandPolicySet      = "policy.set"            // text, user, expected version or "", optional message: the version
	CommandPolicyRollback = "policy.rollback"       // version, user: the new version
	CommandPolicyGet      = "policy.get"            // version or "": the version and its text
	CommandPolicyList     = "policy.list"           // the names, as JSON
	CommandPolicyHistory  = "policy.history"        // []PolicyVersion, as JSON
	CommandExplain        = "policy.explain"        // policy, cost, name=value...: []RuleState, as JSON
	CommandOverride       = "policy.override"       // policy, rule, ttl, limits joined by ";", name=value...
	CommandPolicyReset    = "policy.reset"          // policy, rule or "", name=value...
	CommandNotedOverride  = "policy.override.noted" // policy, rule, ttl or "", limits or "unlimited", note, name=value...; it says what it drops
	CommandNotedReset     = "policy.reset.noted"    // policy, rule or "", note, name=value...
	CommandSignal         = "signal"                // name, name=value...
)

var commands = map[string]*command{
	CommandCalendar:       {since: fsm.VersionTxn, frees: true, run: (*Round).setCalendar},
	CommandCalendarOffset: {since: fsm.VersionTxn, readOnly: true, run: (*Round).calendarOffset},
	CommandPolicySet:      {since: fsm.VersionTxn, args: 3, frees: true, run: (*Round).setPolicies},
	CommandPolicyRollback: {since: fsm.VersionTxn, args: 2, frees: true, run: (*Round).rollBack},
	CommandPolicyGet:      {since: fsm.VersionTxn, args: 1, readOnly: true, run: (*Round).getPolicies},
	CommandPolicyList:     {since: fsm.VersionTxn, readOnly: true, run: (*Round).listPolicies},
	CommandPolicyHistory:  {since: fsm.VersionTxn, readOnly: true, run: (*Round).policyHistory},
	CommandExplain:        {since: fsm.VersionTxn, args: 2, readOnly: true, run: onPolicy(1, (*Round).explain)},
	CommandOverride:       {since: fsm.VersionTxn, args: 4, frees: true, run: onKey(2, (*Round).setOverride)},
	CommandNotedOverride:  {since: fsm.VersionOperations, args: 5, frees: true, run: onKey(3, (*Round).setOverride)},
	CommandNotedReset:     {since: fsm.VersionOperations, args: 3, frees: true, run: onPolicy(2, (*Round).resetCaller)},
	CommandBan:            {since: fsm.VersionOperations, args: 3, frees: true, run: fallible((*Round).addBan)},
	CommandUnban:          {since: fsm.VersionOperations, args: 2, frees: true, run: fallible((*Round).removeBan)},
	CommandCreditAdd:      {since: fsm.VersionOperations, args: 6, frees: true, run: onKey(4, (*Round).addCredit)},
	CommandCreditRevoke:   {since: fsm.VersionOperations, args: 4, frees: true, run: onKey(2, (*Round).revokeCredit)},
	CommandCreditList:     {since: fsm.VersionOperations, args: 2, readOnly: true, run: onKey(0, (*Round).listCredits)},
	CommandCancelOfRule:   {since: fsm.VersionOperations, args: 4, frees: true, run: onKey(2, (*Round).cancelOfRule)},
	CommandCancelOfKey:    {since: fsm.VersionOperations, args: 3, frees: true, run: fallible((*Round).cancelOfKey)},
	CommandEvents:         {since: fsm.VersionOperations, args: 4, readOnly: true, run: fallible((*Round).events)},
	CommandPolicyReset:    {since: fsm.VersionTxn, args: 2, frees: true, run: onPolicy(1, (*Round).resetCaller)},
	CommandCommitted:      {since: fsm.VersionAsync, args: 2, readOnly: true, run: (*Round).committed},
	CommandCatchUp:        {since: fsm.VersionTxn, routine: true, run: func(*Round, *Call, [][]byte) Reply { return Reply{} }},
	commandAbandon:        {since: fsm.VersionTxn, args: 2, routine: true, run: (*Round).abandonHold},
	commandChargeHold:     {since: fsm.VersionBill, args: 2, routine: true, run: fallible((*Round).chargeHold)},
	commandReport:         {since: fsm.VersionLedger, args: 3, routine: true, run: fallible((*Round).report)},
	CommandRefund:         {since: fsm.VersionLedger, args: 4, frees: true, routine: true, run: fallible((*Round).refundCheck)},
	CommandAdjust:         {since: fsm.VersionLedger, args: 6, run: onKey(4, (*Round).adjust)},
	CommandPurge:          {since: fsm.VersionLedger, args: 6, frees: true, run: fallible((*Round).purge)},
	CommandSignal:         {since: fsm.VersionTxn, args: 1, frees: true, run: (*Round).signal},
}

// fallible makes a command whose error is one in its arguments.
func fallible(run func(*Round, *Call, [][]byte) (Reply, error)) func(*Round, *Call, [][]byte) Reply {
	return func(r *Round, c *Call, args [][]byte) Reply {
		reply, err := run(r, c, args)
		c.failOn(err)
		return reply
	}
}

var unknownCommand command

// command returns the row that the call names, or a zero row.
func (c *Call) command() *command {
	b := c.Body
	if b.command == nil && len(b.Args) > 0 {
		b.command = commands[string(b.Args[0])]
	}
	return cmp.Or(b.command, &unknownCommand)
}

// maxReplies bounds the replies of the data commands and scripts of one batch, which must
// fit in a frame. A call that exceeds it fails, unless its own reply is small.
const (
	maxReplies = 2 << 20
	smallReply = 128
)

func (r *Round) command(c *Call) {
	switch cmd := c.command(); {
	case cmd.run == nil || len(c.Body.Args) <= max(cmd.keys, cmd.args):
		c.Status = Unsupported
	case cmd.needs == auth.MayScript && r.e.cfg.NoScripts:
		c.fail(Invalid, scriptsOff)
	default:
		r.runCommand(c, cmd.needs != 0)
	}
}

// runCommand runs a command atomically. A script decides itself whether an error undoes it.
func (r *Round) runCommand(c *Call, boundReply bool) {
	cmd, reply := c.command(), &c.Body.Reply
	sp, writes := r.savepoint(), r.tx.Writes()
	if *reply = cmd.run(r, c, c.Body.Args[1:]); boundReply {
		size := reply.Size()
		if r.tx.AddWork(size / 16); size > smallReply && r.replied+size > maxReplies {
			*reply, size = Reply{}, smallReply
			c.fail(TooLarge, "ERR the replies of this command and its pipeline exceed 2 MiB; the command changed nothing")
		}
		r.replied += size
	}
	if r.failed(c) || reply.Type == ReplyError && cmd.script == 0 {
		r.rollback(sp)
		c.changes = false
		return
	}
	r.tx.Release()
	if c.changes = !cmd.readOnly && r.tx.Writes() != writes; !cmd.readOnly && cmd.needs == 0 {
		r.agreed(c)
		r.tx.Barrier = r.tx.Barrier || !cmd.routine
	}
}

// commandEarly reports whether a command is on data or runs a script. Loading a script is
// synchronous, so that a client can rely on its hash.
func commandEarly(c *Call) bool {
	cmd := c.command()
	return cmd.needs&auth.MayData != 0 || cmd.script != 0
}

func commandKeys(c *Call, i int) ([]byte, bool) {
	cmd := c.command()
	if cmd.counted && len(c.Body.Args) > 1 {
		keys := data.CountedKeys(c.Body.Args[1:])
		if i >= len(keys) {
			return nil, false
		}
		return keys[i], true
	}
	at := 1 + i*max(1, cmd.keyStep)
	if at >= len(c.Body.Args) || cmd.keyStep == 0 && i >= cmd.keys {
		return nil, false
	}
	return c.Body.Args[at], true
}

func validateCommand(c *Call, maxHold int64) error {
	if c.Body == nil {
		return errMalformed
	}
	return validateOptions(c, maxHold)
}

func commandLevel(c *Call) uint8 {
	if doc := c.Body.document; doc != nil && doc.NeedsLevel6 {
		return fsm.VersionBill
	}
	if doc := c.Body.document; doc != nil && doc.NeedsLevel5 || c.namesLiteral() {
		return fsm.VersionLedger
	}
	if doc := c.Body.document; doc != nil && (doc.UsesAlways || doc.NeedsLevel4) || len(c.message()) > 0 {
		return fsm.VersionAlways
	}
	return c.command().since
}

// namesLiteral reports whether an administrative command has an attribute from [policy.Literal].
func (c *Call) namesLiteral() bool {
	cmd := c.command()
	return cmd.needs == 0 && !cmd.routine && slices.ContainsFunc(c.Body.Args, policy.MarkedLiteral)
}

// commandVariant tells commands apart by their name, and scripts by their text or hash.
func commandVariant(c *Call) uint64 {
	args := c.Body.Args
	switch {
	case len(args) > 1 && c.command().script != 0:
		return maphash.Bytes(variantSeed, args[1])
	case len(args) > 0:
		return maphash.Bytes(variantSeed, args[0])
	}
	return 0
}
