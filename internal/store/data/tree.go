package data

import (
	"bytes"
	"encoding/binary"
	"slices"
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
}

type pageStore interface {
	readPage(number uint64, dst []byte) []byte
	deletePage(number uint64)
}

type page struct {
	node   []byte // entries: a key and a value, each with a uvarint length
	number uint64
	dirty  bool
}

// nodeSize is the size above which a node is split.
const nodeSize = 512

func (t *tree) reset(store pageStore) {
	if t.byNumber == nil || len(t.loaded) > 32 {
		t.loaded, t.byNumber = nil, map[uint64]*page{}
	}
	clear(t.byNumber)
	*t = tree{store: store, root: page{node: t.root.node[:0]}, loaded: t.loaded[:0], byNumber: t.byNumber}
}

// entry is an entry of a node, and its place in it.
type entry struct {
	key, value []byte
	start, end int
}

func (p *page) at(start int) (e entry) {
	n, size := binary.Uvarint(p.node[start:])
	e.key, e.end = p.node[start+size:][:n], start+size+int(n)
	n, size = binary.Uvarint(p.node[e.end:])
	e.value, e.start, e.end = p.node[e.end+size:][:n], start, e.end+size+int(n)
	return e
}

func (e entry) count() int { return int(binary.LittleEndian.Uint32(e.value)) }

func (e entry) setCount(n int) { binary.LittleEndian.PutUint32(e.value, uint32(n)) }

func (e entry) child() uint64 {
	n, _ := binary.Uvarint(e.value[4:])
	return n
}

// weight is the number of leaf entries that an entry at a height stands for.
func (e entry) weight(height int64) int {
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
}

func (p *page) link(at int, key []byte, child *page, count int) {
	p.replace(at, at, key, binary.AppendUvarint(binary.LittleEndian.AppendUint32(nil, uint32(count)), child.number))
}

func (t *tree) slot(number uint64) *page {
	n := len(t.loaded)
	if t.loaded = slices.Grow(t.loaded, 1)[:n+1]; t.loaded[n] == nil {
		t.loaded[n] = &page{}
	}
	p := t.loaded[n]
	*p, t.byNumber[number] = page{node: p.node[:0], number: number}, p
	return p
}

func (t *tree) page(number uint64) *page {
	p := t.byNumber[number]
	if p == nil {
		p = t.slot(number)
		p.node = t.store.readPage(number, p.node)
	}
	return p
}

func (t *tree) newPage(node []byte) *page {
	t.lastPage++
	p := t.slot(uint64(t.lastPage))
	p.node, p.dirty = append(p.node, node...), true
	return p
}

func (t *tree) free(p *page) {
	p.dirty = false
	t.store.deletePage(p.number)
}

// branch returns the entry of an inner node that covers key, and the count before it. The
// first entry covers all smaller keys too.
func (p *page) branch(key []byte) (e entry, before int) {
	for e = p.at(0); e.end < len(p.node); {
		next := p.at(e.end)
		if bytes.Compare(next.key, key) > 0 {
			break
		}
		e, before = next, before+e.count()
	}
	return e, before
}

// search returns the entry of a leaf with the key, or an empty one at its place.
func (p *page) search(key []byte) (e entry, before int) {
	for ; e.end < len(p.node); before++ {
		next := p.at(e.end)
		if order := bytes.Compare(next.key, key); order == 0 {
			return next, before
		} else if order > 0 {
			break
		}
		e.start, e.end = next.end, next.end
	}
	return e, before
}

// find returns the number of smaller keys, and the key's value until the next change.
func (t *tree) find(key []byte) (rank int, value []byte, found bool) {
	p := &t.root
	for range t.height {
		e, before := p.branch(key)
		p, rank = t.page(e.child()), rank+before
	}
	e, before := p.search(key)
	return rank + before, e.value, e.end > e.start
}

// put sets a key. Its arguments must not point into the tree.
func (t *tree) put(key, value []byte) {
	t.changed = true
	t.putIn(&t.root, t.height, key, value)
	if right, moved := t.split(&t.root, t.height); right != nil {
		left := t.newPage(t.root.node)
		t.root.node = t.root.node[:0]
		t.root.link(0, right.at(0).key, right, moved)
		t.root.link(0, nil, left, int(t.count)-moved)
		t.height++
	}
}

func (t *tree) putIn(p *page, height int64, key, value []byte) {
	if height == 0 {
		e, _ := p.search(key)
		if e.start == e.end {
			t.count++
		}
		size := len(p.node)
		p.replace(e.start, e.end, key, value)
		t.bytes += int64(len(p.node) - size)
		return
	}
	e, _ := p.branch(key)
	child, before := t.page(e.child()), t.count
	t.putIn(child, height-1, key, value)
	right, moved := t.split(child, height-1)
	e.setCount(e.count() + int(t.count-before) - moved)
	if p.dirty = p.dirty || t.count != before; right != nil {
		p.link(e.end, right.at(0).key, right, moved)
	}
}

// split moves the later half of a large node to a new page, and returns that and its count.
func (t *tree) split(p *page, height int64) (right *page, moved int) {
	if len(p.node) <= nodeSize {
		return nil, 0
	}
	var all []entry
	for at := 0; at < len(p.node); at = all[len(all)-1].end {
		all = append(all, p.at(at))
	}
	if len(all) < 2 || height > 0 && len(all) < 8 { // long keys must not make the tree deep
		return nil, 0
	}
	all = all[len(all)/2:]
	for _, e := range all {
		moved += e.weight(height)
	}
	right = t.newPage(p.node[all[0].start:])
	p.node, p.dirty = p.node[:all[0].start], true
	return right, moved
}

// load fills an empty tree with sorted, distinct keys and empty values. It builds one level after
// the other, which is several times faster than a put for each key.
func (t *tree) load(keys []string) {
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
	rank, _, found := t.find(key)
	if found {
		t.cut(rank, rank+1)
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
			e, _ := p.search(key)
			t.bytes -= int64(e.end - e.start)
			p.node = slices.Delete(p.node, e.start, e.end)
		}
		return
	}
	for len(keys) > 0 {
		e, _ := p.branch(keys[0])
		child, n := t.page(e.child()), len(keys)
		if e.end < len(p.node) {
			n, _ = slices.BinarySearchFunc(keys, p.at(e.end).key, bytes.Compare)
		}
		t.removeIn(child, height-1, keys[:n])
		e.setCount(e.count() - n)
		if e.count() == 0 {
			t.free(child)
			p.node = slices.Delete(p.node, e.start, e.end)
		}
		keys = keys[n:]
	}
}

// shrink accounts for removed entries, and drops roots that have one child.
func (t *tree) shrink(removed int) {
	if t.changed, t.count = true, t.count-int64(removed); t.count == 0 {
		t.height = 0
	}
	for ; t.height > 0 && t.root.at(0).end == len(t.root.node); t.height-- {
		only := t.page(t.root.at(0).child())
		t.root.node = append(t.root.node[:0], only.node...)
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
		p.node = slices.Delete(p.node, e.start, e.end)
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
		child := p.at(at).child()
		if fn(child); height > 1 {
			t.eachPage(t.page(child), height-1, fn)
		}
	}
}
