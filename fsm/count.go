package fsm

import "sync"

// CountedIdent is the first byte of the identities that [Table.Count] tracks.
const CountedIdent = 255

// identCounts holds the number of records of each counted identity that has any.
type identCounts struct {
	mu sync.Mutex
	of map[string]*int // pointers, so that an update does not allocate the key
}

// Count returns, in constant time, the number of records with this identity in all
// namespaces. Like [Table.Len], it includes expired records that are not yet swept.
// It returns 0 for an identity that does not start with [CountedIdent].
func (t *Table) Count(ident []byte) int {
	c := &t.counts
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := c.of[string(ident)]; n != nil {
		return *n
	}
	return 0
}

// add changes the count of ident, if it is a counted identity.
func (c *identCounts) add(ident []byte, delta int) {
	if ident[0] == CountedIdent {
		c.update(ident, delta)
	}
}

func (c *identCounts) update(ident []byte, delta int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.of[string(ident)]
	if n == nil {
		n = new(int)
		c.of[string(ident)] = n
	}
	if *n += delta; *n == 0 {
		delete(c.of, string(ident))
	}
}
