package engine

import "encoding/binary"

// execWork bounds the work of one Exec besides its heaviest call, because nothing can interrupt it. See Round.work.
const execWork = 4 * roundWork

// exec decides the calls of a transaction. As in Redis, a call that is denied or fails
// does not undo the others. Only a transaction that is too large is undone as a whole.
func (r *Round) exec(c *Call) {
	r.inExec = true
	r.atomically(c, func() {
		budget, heaviest := r.work()+execWork, 0
		for i := range c.Body.Calls {
			sub := &c.Body.Calls[i]
			before := r.work()
			r.decide(sub)
			heaviest = max(heaviest, r.work()-before) // any single command must work, or it would jam its key
			c.changes = c.changes || sub.changes
			if sub.Status == Conflict { // a watched key has changed
				c.Status = Conflict
				return
			}
			if sub.Status == TooLarge || r.work()-heaviest > budget {
				c.Status = TooLarge
				return
			}
		}
	})
	r.inExec = false
}

// sub returns the calls of an Exec, and none for other operations.
func (c *Call) sub() []Call {
	if c.Op != Exec {
		return nil
	}
	return c.Body.Calls
}

func (c *Call) anySub(is func(*Call) bool) bool {
	for i := range c.sub() {
		if is(&c.Body.Calls[i]) {
			return true
		}
	}
	return false
}

// appendSubCalls does not mark the calls as asynchronous: they follow their Exec.
func appendSubCalls(dst []byte, c *Call) []byte { return appendCalls(dst, frameV2, c.Body.Calls) }

func readSubCalls(r *frameReader, c *Call) {
	if r.nested {
		r.fail()
		return
	}
	r.nested = true
	c.Body = &Body{Calls: r.calls(nil)}
	// Like a command that cannot be queued, one unknown call fails the transaction.
	r.nested, r.unknown = false, c.anySub(func(s *Call) bool { return s.undecodable })
}

func appendSubAnswers(dst []byte, c *Call) []byte {
	return appendAnswers(binary.AppendUvarint(dst, uint64(len(c.Body.Calls))), frameV2, c.Body.Calls)
}

func readSubAnswers(r *frameReader, c *Call) {
	if r.uvarint() != uint64(len(c.Body.Calls)) {
		r.fail()
	}
	r.answers(c.Body.Calls)
}

func execLevel(c *Call) (v uint8) {
	for i := range c.Body.Calls {
		v = max(v, Level(&c.Body.Calls[i]))
	}
	return v
}

func execVariant(c *Call) (v uint64) {
	for i := range c.Body.Calls {
		sub := &c.Body.Calls[i]
		v = v*31 + Variant(sub) + uint64(sub.Op)
	}
	return v
}
