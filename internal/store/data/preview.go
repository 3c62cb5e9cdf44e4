package data

import (
	"encoding/binary"

	"limitd/internal/store/txn"
)

// Preview is the beginning of a value, for display.
type Preview struct {
	Length  int // in bytes for a string, and otherwise in entries
	Entries []PreviewEntry
}

// PreviewEntry is a string, an element or a member. Name is the field of a hash, or the member
// of a sorted set whose score is Value.
type PreviewEntry struct{ Name, Value []byte }

// ReadPreview returns the first entries of a key: those of a list in order, and others by their names.
//
// Unlike a command, it may run while entries are applied to the table. A page may then be newer than its
// parent, or gone, so entries can be missing. A page never changes its height, so it is never misread.
func ReadPreview(tx *txn.Txn, ns uint8, key []byte, most int) Preview {
	db := &DB{Tx: tx, NS: ns}
	v := db.lookup(key)
	if v.stored == String {
		return Preview{Length: len(v.text), Entries: []PreviewEntry{{Value: v.text}}}
	}
	p := Preview{Length: v.len()}
	p.collect(v, &v.root, v.height, min(most, p.Length))
	return p
}

func (p *Preview) collect(v *value, from *page, height int64, most int) {
	for at := 0; at < len(from.node) && len(p.Entries) < most; {
		e := from.at(at)
		at = e.end
		if height == 0 {
			p.add(v.stored, e)
			continue
		}
		node, _, _ := v.db.Tx.Get(v.pageKey(e.child()), ident)
		p.collect(v, &page{node: append([]byte(nil), node...)}, height-1, most)
	}
}

// add decodes an entry of a leaf, as FORMAT.md describes.
func (p *Preview) add(t Type, e entry) {
	switch t {
	case Hash:
		_, size := binary.Uvarint(e.value)
		p.Entries = append(p.Entries, PreviewEntry{Name: e.key, Value: e.value[size:]})
	case List:
		p.Entries = append(p.Entries, PreviewEntry{Value: e.value})
	case Set:
		p.Entries = append(p.Entries, PreviewEntry{Value: e.key})
	case ZSet:
		if e.key[0] == 'm' {
			p.Entries = append(p.Entries, PreviewEntry{Name: e.key[1:], Value: []byte(double(scoreOf(e.value)).Text)})
		}
	}
}
