package engine

import (
	"limitd/internal/auth"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/admin"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check"
	"limitd/limiter/internal/event"
	"limitd/limiter/internal/regional"
	"limitd/limiter/internal/shard"
	"limitd/limiter/internal/state"
)

// dispatch gives a call to the package that decides its operation.
func (r *Round) dispatch(c *call.Call) error {
	switch c.Op {
	case call.Take:
		return r.taker.Take(c)
	case call.TakeAll:
		if c.Reserves() && !c.Peek {
			return r.holds.Reserve(c)
		}
		return r.taker.TakeAll(c)
	case call.Lease:
		return r.taker.Lease(c)
	case call.Drain:
		return r.taker.Drain(c)
	case call.Reset:
		return r.taker.Reset(c)
	case call.Flush:
		return r.taker.Flush(c)
	case call.FlushAll:
		return r.taker.FlushAll(c)
	case call.Exists, call.Type, call.TTL, call.List:
		return r.taker.Read(c)
	case call.Check:
		return r.checker.Check(c)
	case call.Settle:
		return r.holds.Settle(c)
	case call.Exec:
		return r.exec(c)
	case call.Command:
		return r.command(c)
	}
	return call.Unsupported
}

// exec decides the calls of a MULTI. As in Redis, a call that is denied or fails does not undo
// the others. All are undone only if a watched key has changed, or if they are too large.
func (r *Round) exec(c *call.Call) error {
	r.inExec = true
	changes := false
	err := r.tx.Atomically(func() error {
		budget, heaviest := r.tx.TotalWork()+state.CallWork, 0
		for i := range c.Body.Calls {
			sub := &c.Body.Calls[i]
			before := r.tx.TotalWork()
			r.decide(sub)
			changes = changes || call.Changes(sub)
			if sub.Status == call.Conflict || sub.Status == call.TooLarge {
				return sub.Status
			}
			// The heaviest call does not count. Any single command must work, or it would jam its key.
			heaviest = max(heaviest, r.tx.TotalWork()-before)
			if r.tx.TotalWork()-heaviest > budget {
				return call.TooLarge
			}
		}
		return nil
	})
	r.inExec = false
	call.MetaOf(c).Changes = changes && err == nil
	return err
}

var (
	errScriptsOff = &call.Error{Status: call.Invalid, Text: "ERR scripting is switched off (limits.scripting)"}
	errReplies    = &call.Error{Status: call.TooLarge, Text: "ERR the replies of this command and its pipeline exceed 2 MiB; the command changed nothing"}
)

// command runs a command atomically: an error or an error reply discards its writes. Only a script
// decides itself whether its error reply does.
func (r *Round) command(c *call.Call) error {
	cmd := call.CommandOf(c)
	if !call.Runnable(c) {
		return call.Unsupported
	}
	if cmd.Needs == auth.MayScript && r.e.cfg.NoScripts {
		return errScriptsOff
	}
	sp, writes := r.tx.Savepoint(), r.tx.Writes()
	var err error
	if cmd.Typed {
		c.Body.Reply, err = r.runRequest(c)
	} else {
		c.Body.Reply, err = r.scripts.Run(c)
	}
	administers := cmd.Needs == 0
	if !administers && !r.replyFits(&c.Body.Reply) {
		err = errReplies
	}
	if err == nil {
		err = r.tx.Err()
	}
	if err != nil {
		c.Body.Reply = call.Reply{}
	}
	if err != nil || (c.Body.Reply.Type == call.ReplyError && cmd.Script == call.NoScript) {
		r.tx.Rollback(sp)
		return err
	}
	r.tx.Release()
	if cmd.ReadOnly {
		return nil
	}
	call.MetaOf(c).Changes = r.tx.Writes() != writes
	if administers {
		call.AwaitEntry(c, &r.tx)
		r.tx.Barrier = r.tx.Barrier || !cmd.Routine
	}
	return nil
}

// smallReply is the size up to which a reply is sent even if its batch has reached call.MaxReplies.
const smallReply = 128

// replyFits counts a reply against the bound of its batch, and reports whether it may be sent.
func (r *Round) replyFits(reply *call.Reply) bool {
	size := reply.Size()
	r.tx.AddWork(size / 16)
	if size > smallReply && r.replied+size > call.MaxReplies {
		r.replied += smallReply // for the error
		return false
	}
	r.replied += size
	return true
}

// runRequest gives a typed command to the package that runs it.
func (r *Round) runRequest(c *call.Call) (call.Reply, error) {
	q, err := request.Decode(c.Body.Args)
	if err == request.ErrUnknown {
		return call.Reply{}, call.Unsupported
	}
	if err != nil {
		return call.Reply{}, err
	}
	switch q := q.(type) {
	case *request.CatchUp:
		return call.Reply{}, nil
	case *request.Committed:
		return data.Bool(r.committed(q.Receipts)), nil
	case *request.AbandonHold:
		return call.Reply{}, r.holds.Abandon(c.Owner, q)
	case *request.ChargeHold:
		charged, err := r.holds.ChargeDue(q)
		return data.Bool(charged), err
	case *request.Refund:
		refund, err := r.holds.Refund(c.Owner, c.NS, q)
		return check.RefundReply(refund), err
	case *request.Report:
		recorded, err := regional.Record(&r.tx, &r.holds, q)
		return data.Int(int64(recorded)), err
	case *request.Events:
		page, err := event.New(&r.tx).Read(q, &r.documents)
		return call.JSONReply(page), err
	case *request.OpenCursors:
		return event.New(&r.tx).OpenCursors(q)
	case *request.SaveCursors:
		return data.OK, event.New(&r.tx).SaveCursors(q)
	case *request.GetShard:
		return r.shard().Get(), nil
	case *request.SetShard:
		return r.shard().Set(q)
	case *request.DisableShard:
		return r.shard().Disable()
	case *request.LoadShard:
		return r.shard().Load(q)
	case *request.TrimShard:
		return r.shard().Trim(q)
	}
	return r.administer(c, q)
}

func (r *Round) shard() shard.Commands {
	return shard.Commands{Tx: &r.tx, Cache: &r.e.Shards, Guard: &r.guard, Taker: &r.taker, Documents: &r.documents}
}

// administer runs a command of package admin.
func (r *Round) administer(c *call.Call, q request.Request) (call.Reply, error) {
	a := admin.New(r.parts(), &r.holds, c.Body.Actor)
	switch q := q.(type) {
	case *request.SetPolicies:
		return a.SetPolicies(q, call.Proposed(c))
	case *request.RollBack:
		return a.RollBack(q, call.Proposed(c))
	case *request.GetPolicies:
		return a.GetPolicies(q)
	case *request.ListPolicies:
		return a.ListPolicies()
	case *request.PolicyHistory:
		return call.JSONReply(r.documents.History()), nil
	case *request.Explain:
		return a.Explain(q)
	case *request.Signal:
		return a.Signal(q)
	case *request.SetCalendar:
		return a.SetCalendar(q, r.inExec)
	case *request.GetCalendar:
		return data.Int(r.tx.Offset / 1e6), nil
	case *request.ConfirmBackup:
		return a.ConfirmBackup(q)
	case *request.GetSwitches:
		return call.JSONReply(a.Switches()), nil
	case *request.PauseSwitch:
		return a.PauseSwitch(q)
	case *request.SetSwitch:
		return a.SetSwitch(q)
	case *request.Fence:
		return a.Fence(q)
	case *request.Override:
		return a.Override(q)
	case *request.Reset:
		return a.Reset(q)
	case *request.Ban:
		return a.Ban(q)
	case *request.Unban:
		return a.Unban(q)
	case *request.AddCredit:
		return a.AddCredit(q)
	case *request.RevokeCredit:
		return a.RevokeCredit(q)
	case *request.ListCredits:
		return a.ListCredits(q)
	case *request.CancelOfRule:
		return a.CancelOfRule(q, c.NS)
	case *request.CancelOfKey:
		return a.CancelOfKey(q, c.NS)
	case *request.Adjust:
		return a.Adjust(q)
	case *request.Purge:
		return a.Purge(q, call.UserOf(c))
	}
	return call.Reply{}, call.Unsupported
}
