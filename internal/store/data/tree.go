package data

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"
)

// tree is an ordered map with access by rank: a B+tree whose inner entries hold a child's
// first key, page number and entry count. Nodes are edited in their stored form. They are
// removed when empty and never merged, which suits logs that are trimmed from one end.
type tree struct {
	store                          pageStore
	root                           page
	bytes, count, height, lastPage int64
	changed                        bool

	loaded   []*page // by this command; those beyond its length are for reuse
	byNumber map[uint64]*page

	paths  [2]path
	recent int // the index of the one used last
}

type pageStore interface {
	readPage(number uint64, dst []byte) []byte
	deletePage(number uint64)
}

type page struct {
	node   []byte // entries: a key and a value, each with a uvarint length
	number uint64
	dirty  bool

	// Successive keys are often neighbours, so seek resumes where it last ended.
	finger int // the start of an entry, or 0
}

// nodeSize is the size above which a node is split.
const nodeSize = 512

func (t *tree) reset(store pageStore) {
	if t.byNumber == nil || len(t.loaded) > 32 {
		t.loaded, t.byNumber = nil, map[uint64]*page{}
	}
	clear(t.byNumber)
	*t = tree{store: store, root: page{node: t.root.node[:0]}, loaded: t.loaded[:0], byNumber: t.byNumber, paths: t.paths}
	t.forgetPaths()
}

// entry is an entry of a node, and its place in it.
type entry struct {
	key, value []byte
	start, end int
}

func (p *page) at(start int) entry {
	key, next := p.field(start)
	value, end := p.field(next)
	return entry{key, value, start, end}
}

// field returns a key or value, and where it ends. No length takes more than three bytes.
func (p *page) field(at int) ([]byte, int) {
	n := 0
	for shift := uint(0); ; shift += 7 {
		b := p.node[at]
		at++
		n |= int(b&0x7f) << (shift & 31)
		if b < 0x80 {
			return p.node[at : at+n], at + n
		}
	}
}

func (e *entry) count() int { return int(binary.LittleEndian.Uint32(e.value)) }

func (e *entry) setCount(n int) { binary.LittleEndian.PutUint32(e.value, uint32(n)) }

func (e *entry) child() uint64 {
	n, _ := binary.Uvarint(e.value[4:])
	return n
}

// weight is the number of leaf entries that an entry at a height stands for.
func (e *entry) weight(height int64) int {
	if height == 0 {
		return 1
	}
	return e.count()
}

// replace puts an entry in place of the bytes from start to end.
func (p *page) replace(start, end int, key, value []byte) {
	b := append(binary.AppendUvarint(make([]byte, 0, 128), uint64(len(key))), key...)
	b = append(binary.AppendUvarint(b, uint64(len(value))), value...)
	p.node, p.dirty = slices.Replace(p.node, start, end, b...), true
	p.finger = min(p.finger, start)
}

// erase removes the entries from start to end.
func (p *page) erase(start, end int) {
	p.node = append(p.node[:start], p.node[end:]...)
	p.finger = 0
}

func (p *page) link(at int, key []byte, child *page, count int) {
	p.replace(at, at, key, binary.AppendUvarint(binary.LittleEndian.AppendUint32(make([]byte, 0, 16), uint32(count)), child.number))
}

func (t *tree) slot(number uint64) *page {
	n := len(t.loaded)
	if t.loaded = slices.Grow(t.loaded, 1)[:n+1]; t.loaded[n] == nil {
		t.loaded[n] = &page{}
	}
	p := t.loaded[n]
	*p = page{node: p.node[:0], number: number}
	return p
}

func (t *tree) page(number uint64) *page {
	p := t.byNumber[number]
	if p == nil {
		p = t.slot(number)
		p.node = t.store.readPage(number, p.node)
		t.byNumber[number] = p
	}
	return p
}

func (t *tree) newPage(node []byte) *page {
	t.lastPage++
	p := t.slot(uint64(t.lastPage))
	t.byNumber[p.number] = p
	p.node, p.dirty = append(slices.Grow(p.node, nodeSize+nodeSize/8), node...), true
	return p
}

func (t *tree) free(p *page) {
	p.dirty = false
	t.store.deletePage(p.number)
}

// seek returns the last entry whose key is at most key, or else the first. In an inner node, that
// is the entry that covers key. The node must not be empty.
func (p *page) seek(key []byte) entry {
	start := p.finger
	found, at := p.field(start)
	if start > 0 && bytes.Compare(found, key) > 0 {
		start = 0
		found, at = p.field(0)
	}
	value, end := p.field(at)
	for end < len(p.node) {
		next, at := p.field(end)
		if bytes.Compare(next, key) > 0 {
			break
		}
		start = end
		found = next
		value, end = p.field(at)
	}
	p.finger = start
	return entry{found, value, start, end}
}

// search returns the entry of a leaf with the key, or an empty one at its place.
func (p *page) search(key []byte) entry {
	if len(p.node) == 0 {
		return entry{}
	}
	e := p.seek(key)
	switch bytes.Compare(e.key, key) {
	case 0:
		return e
	case -1:
		return entry{start: e.end, end: e.end}
	}
	return entry{}
}

// countBefore is the number of leaf entries that the node has before an offset.
func (p *page) countBefore(end int, height int64) (n int) {
	for at := 0; at < end; {
		e := p.at(at)
		n += e.weight(height)
		at = e.end
	}
	return n
}

// get returns a key's value until the next change.
func (t *tree) get(key []byte) (value []byte, found bool) {
	e := t.pathTo(key).leaf.search(key)
	return e.value, e.end > e.start
}

// smaller returns the number of smaller keys.
func (t *tree) smaller(key []byte) (n int) {
	way := t.pathTo(key)
	for _, s := range way.steps {
		n += s.page.countBefore(s.start, 1)
	}
	return n + way.leaf.countBefore(way.leaf.search(key).start, 0)
}

// put sets a key. Its arguments must not point into the tree.
func (t *tree) put(key, value []byte) {
	t.changed = true
	way := t.pathTo(key)
	p := way.leaf
	e := p.search(key)
	size := len(p.node)
	p.replace(e.start, e.end, key, value)
	t.bytes += int64(len(p.node) - size)
	if e.start == e.end {
		t.count++
		for i := range way.steps {
			s := &way.steps[i]
			s.setCount(s.count() + 1)
			s.page.dirty = true
		}
	}
	if len(p.node) > nodeSize {
		t.splitUp(p, way.steps)
	}
}

// splitUp splits a leaf, and then each node above it that becomes too large.
func (t *tree) splitUp(p *page, steps []step) {
	t.forgetPaths()
	for height := range t.height {
		right, moved := t.split(p, height)
		if right == nil {
			return
		}
		parent := &steps[t.height-1-height]
		parent.setCount(parent.count() - moved)
		p = parent.page
		p.link(parent.end, right.at(0).key, right, moved)
	}
	if right, moved := t.split(&t.root, t.height); right != nil {
		left := t.newPage(t.root.node)
		t.root.node = t.root.node[:0]
		t.root.link(0, right.at(0).key, right, moved)
		t.root.link(0, nil, left, int(t.count)-moved)
		t.height++
	}
}

// split moves the later half of a large node to a new page, and returns that and its count.
func (t *tree) split(p *page, height int64) (right *page, moved int) {
	if len(p.node) <= nodeSize {
		return nil, 0
	}
	entries := p.countBefore(len(p.node), 0)
	if entries < 2 || (height > 0 && entries < 8) { // long keys must not make the tree deep
		return nil, 0
	}
	middle := 0
	for range entries / 2 {
		middle = p.at(middle).end
	}
	right = t.newPage(p.node[middle:])
	p.erase(middle, len(p.node))
	p.dirty = true
	return right, right.countBefore(len(right.node), height)
}

// load fills an empty tree with sorted, distinct keys and empty values. It builds one level after
// the other, which is several times faster than a put for each key.
func (t *tree) load(keys []string) {
	t.forgetPaths()
	var level []byte // the entries of a level, as one node
	for _, key := range keys {
		level = append(append(binary.AppendUvarint(level, uint64(len(key))), key...), 0)
	}
	t.count, t.bytes, t.changed = int64(len(keys)), int64(len(level)), len(keys) > 0
	for {
		lower, upper := page{node: level}, page{}
		start, end, count := lower.fill(0, t.height)
		if end == len(level) {
			break
		}
		for start < len(level) {
			upper.link(len(upper.node), lower.at(start).key, t.newPage(level[start:end]), count)
			start, end, count = lower.fill(end, t.height)
		}
		level = upper.node
		t.height++
	}
	t.root.node = append(t.root.node[:0], level...)
}

// fill returns the span and the count of as many entries from start on as make one node.
func (p *page) fill(start int, height int64) (_, end, count int) {
	least := 1
	if height > 0 {
		least = 4 // as after a split
	}
	end = start
	for n := 0; end < len(p.node); n++ {
		e := p.at(end)
		if n >= least && e.end-start > nodeSize {
			break
		}
		end, count = e.end, count+e.weight(height)
	}
	return start, end, count
}

// remove deletes a key and reports whether it was there.
func (t *tree) remove(key []byte) bool {
	_, found := t.get(key)
	if found {
		t.removeIn(&t.root, t.height, [][]byte{key})
		t.shrink(1)
	}
	return found
}

// cut removes the entries with a rank from from to before to.
func (t *tree) cut(from, to int) {
	if from >= to {
		return
	}
	t.cutIn(&t.root, t.height, from, to)
	t.shrink(to - from)
}

// removeAll deletes keys that are all there. It sorts them, to visit each page once.
func (t *tree) removeAll(keys [][]byte) {
	if len(keys) == 0 {
		return
	}
	slices.SortFunc(keys, bytes.Compare)
	t.removeIn(&t.root, t.height, keys)
	t.shrink(len(keys))
}

func (t *tree) removeIn(p *page, height int64, keys [][]byte) {
	p.dirty = true
	if height == 0 {
		for _, key := range keys {
			e := p.search(key)
			t.bytes -= int64(e.end - e.start)
			p.erase(e.start, e.end)
		}
		return
	}
	for len(keys) > 0 {
		e := p.seek(keys[0])
		child, n := t.page(e.child()), len(keys)
		if e.end < len(p.node) {
			next := p.at(e.end).key
			n = sort.Search(n, func(i int) bool { return bytes.Compare(keys[i], next) >= 0 })
		}
		t.removeIn(child, height-1, keys[:n])
		e.setCount(e.count() - n)
		if e.count() == 0 {
			t.free(child)
			p.erase(e.start, e.end)
		}
		keys = keys[n:]
	}
}

// shrink accounts for removed entries, and drops roots that have one child.
func (t *tree) shrink(removed int) {
	t.forgetPaths()
	if t.changed, t.count = true, t.count-int64(removed); t.count == 0 {
		t.height = 0
	}
	for ; t.height > 0 && t.root.at(0).end == len(t.root.node); t.height-- {
		e := t.root.at(0)
		only := t.page(e.child())
		t.root.node = append(t.root.node[:0], only.node...)
		t.root.finger = 0
		t.free(only)
	}
}

func (t *tree) cutIn(p *page, height int64, from, to int) {
	p.dirty = true
	for at := 0; at < len(p.node) && to > 0; {
		e := p.at(at)
		n := e.weight(height)
		removed := min(to, n) - max(from, 0)
		if removed > 0 && height > 0 {
			t.cutIn(t.page(e.child()), height-1, from, to)
			e.setCount(n - removed)
		}
		switch from, to = from-n, to-n; {
		case removed < n:
			at = e.end
			continue
		case height > 0:
			t.free(t.page(e.child()))
		default:
			t.bytes -= int64(e.end - e.start)
		}
		p.erase(e.start, e.end)
	}
}

// each calls fn for the entries with a rank from from to before to. fn must not change the tree.
func (t *tree) each(from, to int, fn func(key, value []byte)) {
	t.eachIn(&t.root, t.height, from, to, fn)
}

func (t *tree) eachIn(p *page, height int64, from, to int, fn func(key, value []byte)) {
	for at := 0; at < len(p.node) && to > max(0, from); {
		e := p.at(at)
		n := e.weight(height)
		if from < n && height == 0 {
			fn(e.key, e.value)
		} else if from < n {
			t.eachIn(t.page(e.child()), height-1, from, to, fn)
		}
		at, from, to = e.end, from-n, to-n
	}
}

// eachPage calls fn for the pages below an inner node, without reading the leaves.
func (t *tree) eachPage(p *page, height int64, fn func(number uint64)) {
	for at := 0; at < len(p.node); at = p.at(at).end {
		e := p.at(at)
		child := e.child()
		if fn(child); height > 1 {
			t.eachPage(t.page(child), height-1, fn)
		}
	}
}
