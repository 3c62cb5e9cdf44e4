package boltfile

import (
	"encoding/binary"
	"hash/fnv"
)

// Builder bulk-loads a new bbolt file from records in ascending order. bbolt's own transactions take about
// five times as long, and leave about 500 bytes of garbage for each record (BenchmarkRebuild100kOf1M).
//
// It builds the B+tree from the bottom up, and keeps one open page on each level. When a page is full, it
// is encoded, and its first key is added to the level above. So each page is written once, and before
// its parent. check.go describes the layout.
type Builder struct {
	// Pages has the encoded pages. The caller may write and truncate it at any time.
	Pages []byte

	pageSize int
	fill     int         // the bytes at which a page is full; a single larger record overflows into further pages
	nextID   uint64      // of the next page
	levels   []*openPage // level 0 is a leaf, and the others are branches
}

// openPage is a page that can still take elements.
type openPage struct {
	elements []element
	data     []byte // their keys and values
}

// element is a record in a leaf, or the pointer to a child in a branch.
type element struct {
	keyLen, valueLen int
	flags            uint32 // only in a leaf
	child            uint64 // only in a branch: the ID of a page
}

// NewBuilder returns a Builder that fills each page to fill bytes.
func NewBuilder(pageSize, fill int) *Builder {
	return &Builder{pageSize: pageSize, fill: fill, nextID: 2} // after the meta pages
}

// Put adds a record. Keys must ascend.
func (b *Builder) Put(key, value []byte) {
	b.add(0, element{keyLen: len(key), valueLen: len(value)}, key, value)
}

// add appends an element to the open page of a level, after it has closed a full one.
func (b *Builder) add(level int, e element, key, value []byte) {
	if level == len(b.levels) {
		b.levels = append(b.levels, &openPage{})
	}
	p := b.levels[level]
	switch {
	case p.size()+ElementSize+len(key)+len(value) <= b.fill:
	case level == 0 && len(p.elements) > 0:
		b.closePage(level, 0)
	case level > 0 && len(p.elements) > 2:
		b.closePage(level, 1) // a branch needs two children, and e may be the last
	}
	p.elements = append(p.elements, e)
	p.data = append(append(p.data, key...), value...)
}

// closePage encodes the open page of a level, and adds it to its parent. The last carry elements
// move to the level's next page instead.
func (b *Builder) closePage(level, carry int) {
	p := b.levels[level]
	count, size := len(p.elements)-carry, len(p.data)
	for _, e := range p.elements[count:] {
		size -= e.keyLen + e.valueLen
	}
	id := b.encodePage(pageKind(level), p.elements[:count], p.data[:size])
	firstKey := p.data[:p.elements[0].keyLen]
	b.add(level+1, element{keyLen: len(firstKey), child: id}, firstKey, nil)
	p.elements = append(p.elements[:0], p.elements[count:]...)
	p.data = append(p.data[:0], p.data[size:]...)
}

func pageKind(level int) uint16 {
	if level == 0 {
		return boltLeaf
	}
	return boltBranch
}

func (p *openPage) size() int { return boltPageHeader + ElementSize*len(p.elements) + len(p.data) }

// encodePage appends a page and its overflow pages to b.Pages, and returns its ID.
func (b *Builder) encodePage(kind uint16, elements []element, data []byte) (id uint64) {
	size := boltPageHeader + ElementSize*len(elements) + len(data)
	pages := (size + b.pageSize - 1) / b.pageSize
	id = b.nextID
	b.nextID += uint64(pages)
	b.Pages = appendPage(b.Pages, id, kind, pages, elements, data)
	b.Pages = append(b.Pages, make([]byte, pages*b.pageSize-size)...)
	return id
}

// appendPage appends the header, the elements and the data of a page, without padding.
func appendPage(b []byte, id uint64, kind uint16, pages int, elements []element, data []byte) []byte {
	ne := binary.NativeEndian
	b = ne.AppendUint64(b, id)
	b = ne.AppendUint16(b, kind)
	b = ne.AppendUint16(b, uint16(len(elements)))
	b = ne.AppendUint32(b, uint32(pages-1))
	pos := ElementSize * len(elements) // the offset of a key from its element
	for _, e := range elements {
		if kind == boltBranch {
			b = ne.AppendUint32(b, uint32(pos))
			b = ne.AppendUint32(b, uint32(e.keyLen))
			b = ne.AppendUint64(b, e.child)
		} else {
			b = ne.AppendUint32(b, e.flags)
			b = ne.AppendUint32(b, uint32(pos))
			b = ne.AppendUint32(b, uint32(e.keyLen))
			b = ne.AppendUint32(b, uint32(e.valueLen))
		}
		pos += e.keyLen + e.valueLen - ElementSize
	}
	return append(b, data...)
}

// Finish completes the file with the named buckets, in ascending order. The last holds the records
// and the others are empty. It returns the two meta pages, which precede all others in the file.
func (b *Builder) Finish(names ...[]byte) (metas []byte) {
	var records uint64 // the ID of their tree's root
	if len(b.levels) == 0 {
		records = b.encodePage(boltLeaf, nil, nil)
	}
	for level := 0; level < len(b.levels); level++ {
		if level+1 < len(b.levels) {
			b.closePage(level, 0)
			continue
		}
		top := b.levels[level]
		records = b.encodePage(pageKind(level), top.elements, top.data)
	}
	freelist := b.encodePage(boltFreelist, nil, nil)

	ne := binary.NativeEndian
	empty := appendPage(make([]byte, boltBucketLen), 0, boltLeaf, 1, nil, nil) // an inline bucket, whose only page is part of its value
	var root openPage
	for i, name := range names {
		value := empty
		if i == len(names)-1 {
			value = ne.AppendUint64(ne.AppendUint64(nil, records), 0)
		}
		root.elements = append(root.elements, element{keyLen: len(name), valueLen: len(value), flags: boltBucket})
		root.data = append(append(root.data, name...), value...)
	}
	buckets := b.encodePage(boltLeaf, root.elements, root.data)

	for id := range uint64(2) { // both meta pages describe the same tree
		page := appendPage(nil, id, boltMeta, 1, nil, nil)
		m := ne.AppendUint32(nil, boltMagic)
		m = ne.AppendUint32(m, boltVersion)
		m = ne.AppendUint32(m, uint32(b.pageSize))
		m = ne.AppendUint32(m, 0)
		for _, x := range []uint64{buckets, 0, freelist, b.nextID, id} { // root, sequence, freelist, high-water mark, transaction ID
			m = ne.AppendUint64(m, x)
		}
		sum := fnv.New64a()
		sum.Write(m)
		m = ne.AppendUint64(m, sum.Sum64())
		page = append(page, m...)
		metas = append(append(metas, page...), make([]byte, b.pageSize-len(page))...)
	}
	return metas
}
