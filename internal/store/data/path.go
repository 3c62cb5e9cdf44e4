package data

import "bytes"

// path is the way from the root to a leaf. It points into the inner nodes, so it is valid only
// until one of them gains or loses an entry.
type path struct {
	steps     []step
	leaf      *page  // nil: the path is not valid
	low, high []byte // the leaf covers the keys from low to before high; nil: no bound
}

// step is an inner node, and the entry that a path takes there.
type step struct {
	page *page
	entry
}

func (p *path) covers(key []byte) bool {
	if p.leaf == nil || bytes.Compare(key, p.low) < 0 {
		return false
	}
	return p.high == nil || bytes.Compare(key, p.high) < 0
}

// pathTo returns the path to the leaf that covers key. The tree remembers the last two, because
// successive keys are often neighbours, and a sorted set has two entries for each member.
func (t *tree) pathTo(key []byte) *path {
	if t.paths[t.recent].covers(key) {
		return &t.paths[t.recent]
	}
	t.recent = 1 - t.recent
	found := &t.paths[t.recent]
	if found.covers(key) {
		return found
	}
	*found = path{steps: found.steps[:0]}
	p := &t.root
	for range t.height {
		e := p.seek(key)
		if e.start > 0 {
			found.low = e.key
		}
		if e.end < len(p.node) {
			found.high, _ = p.field(e.end)
		}
		found.steps = append(found.steps, step{p, e})
		p = t.page(e.child())
	}
	found.leaf = p
	return found
}

func (t *tree) forgetPaths() {
	t.paths[0].leaf = nil
	t.paths[1].leaf = nil
}
