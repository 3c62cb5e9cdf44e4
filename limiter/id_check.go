package limiter

import (
	"bytes"
	"slices"
)

// A check that is stored under an ID is the byte storedCheck, in place of a charge's version,
// the digest and the answer. When its hold is committed, the byte holdCommitted is appended.
const (
	storedCheck   = 3
	holdCommitted = 1
)

// repeatCheck answers a check whose ID is in use, and reports whether it has. Until its hold
// is committed, a check has paid for nothing, so the hold decides what a retry gets.
func (r *round) repeatCheck(c *Call, digest [16]byte) bool {
	b, _, found := r.tx.Get(c.idKey(), c.Owner.ident())
	answer, same := bytes.CutPrefix(b, append([]byte{storedCheck}, digest[:]...))
	if !same {
		if found {
			c.Status = IDTaken
		}
		return found
	}
	in := frameReader{b: slices.Clone(answer)}
	checkAnswer.read(&in, c)
	if c.Reserves() && c.Verdict.Allowed && r.share == 0 && in.byte() != holdCommitted {
		return false
	}
	c.Repeated, c.changes = true, r.tx.Changed(c.idKey(), c.Owner.ident())
	return true
}

func (r *round) rememberCheck(c *Call, digest [16]byte) {
	c.Status = r.countID(c, c.Owner)
	r.next = checkAnswer.append(append(append(r.next[:0], storedCheck), digest[:]...), c)
	r.put(c, c.idKey(), c.Owner.ident(), r.next, r.idExpiry(c))
}

// commitID lets retries of the check that made a hold get its answer for as long as its ID
// lasts, which can be much longer than the hold is remembered.
func (r *round) commitID(c *Call, h *holdRecord) {
	if len(h.id) == 0 {
		return
	}
	k := r.tx.Key(h.idNS+idSpace, h.id)
	b, expiry, _ := r.tx.Get(k, c.Owner.ident())
	if bytes.HasPrefix(b, append([]byte{storedCheck}, h.digest[:]...)) {
		r.put(c, k, c.Owner.ident(), slices.Concat(b, []byte{holdCommitted}), expiry)
	}
}
