package limiter

import (
	"bytes"
	"slices"
)

// storedCheck is the first byte of a check that is stored under an ID, in place of a
// charge's version. The digest and the answer follow.
const storedCheck = 3

// repeatCheck answers a check whose ID is in use, and reports whether it is.
func (r *round) repeatCheck(c *Call, digest [16]byte) bool {
	b, _, found := r.tx.Get(c.idKey(), c.Owner.ident())
	if answer, same := bytes.CutPrefix(b, append([]byte{storedCheck}, digest[:]...)); same {
		checkAnswer.read(&frameReader{b: slices.Clone(answer)}, c)
		c.Repeated, c.changes = true, r.tx.Changed(c.idKey(), c.Owner.ident())
	} else if found {
		c.Status = IDTaken
	}
	return found
}

func (r *round) rememberCheck(c *Call, digest [16]byte) {
	c.Status = r.countID(c, c.Owner)
	r.next = checkAnswer.append(append(append(r.next[:0], storedCheck), digest[:]...), c)
	r.put(c, c.idKey(), c.Owner.ident(), r.next, r.idExpiry(c))
}
