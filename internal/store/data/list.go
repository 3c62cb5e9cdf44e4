package data

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// A list maps ascending positions, which start in the middle of their range, to elements.

// end is an end of a list or sorted set.
type end bool

const front, back end = false, true

// take is the range of up to count entries at that end of n.
func (e end) take(count int64, n int) (from, to int) {
	if to = int(min(count, int64(n))); e == back {
		return n - to, n
	}
	return 0, to
}

// position returns that of the element with an index, or the first of a new list.
func (v *value) position(index int) uint64 {
	position := uint64(1 << 63)
	v.each(index, index+1, func(key, _ []byte) { position = binary.BigEndian.Uint64(key) })
	return position
}

func (v *value) setElement(position uint64, text []byte) {
	v.put(binary.BigEndian.AppendUint64(make([]byte, 0, 8), position), bounded(text, MaxElement, "a list element"))
}

func (v *value) elements(from, to int) []Reply {
	items := make([]Reply, 0, to-from)
	v.each(from, to, func(_, text []byte) { items = append(items, Bulk(text)) })
	return items
}

func push(at end, create bool) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply {
		v := db.open(args[0], List)
		if !create && !v.exists() {
			return Int(0)
		}
		last, _ := at.take(1, v.len())
		position := v.position(last)
		for _, text := range args[1:] {
			if at == back {
				position++
			} else {
				position--
			}
			v.setElement(position, text)
		}
		v.save()
		return Int(v.len())
	}
}

func pop(at end) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply {
		n, absent := int64(1), Reply{}
		if len(args) > 2 {
			db.failArity()
		} else if len(args) == 2 {
			n, absent = count(args[1]), Reply{Type: ReplyNullArray}
		}
		v := db.open(args[0], List)
		if !v.exists() {
			return absent
		}
		from, to := at.take(n, v.len())
		items := v.elements(from, to)
		v.cut(from, to)
		if v.save(); at == back {
			slices.Reverse(items)
		}
		if len(args) == 1 {
			return items[0]
		}
		return Array(items...)
	}
}

// index reads the index of an element, and reports whether the list has it.
func (v *value) index(arg []byte) (int, bool) {
	i := integer(arg)
	from, to := span(i, i, v.len())
	return from, to > from
}

func lindex(db *DB, args [][]byte) Reply {
	if v := db.open(args[0], List); v.exists() {
		if i, ok := v.index(args[1]); ok {
			return v.elements(i, i+1)[0]
		}
	}
	return Reply{}
}

func lset(db *DB, args [][]byte) Reply {
	v := db.open(args[0], List)
	failIf(!v.exists(), "ERR no such key")
	i, ok := v.index(args[1])
	failIf(!ok, "ERR index out of range")
	v.setElement(v.position(i), args[2])
	v.save()
	return OK
}

// openSpan reads the arguments key, start and stop.
func (db *DB) openSpan(args [][]byte, t Type) (v *value, from, to int) {
	start, stop := integer(args[1]), integer(args[2])
	v = db.open(args[0], t)
	from, to = span(start, stop, v.len())
	return v, from, to
}

func lrange(db *DB, args [][]byte) Reply {
	v, from, to := db.openSpan(args, List)
	return Array(v.elements(from, to)...)
}

func ltrim(db *DB, args [][]byte) Reply {
	v, from, to := db.openSpan(args, List)
	v.cut(to, v.len())
	v.cut(0, from)
	v.save()
	return OK
}

func lrem(db *DB, args [][]byte) Reply {
	n := max(integer(args[1]), -MaxLength)
	v, index := db.open(args[0], List), 0
	var matches []int
	v.each(0, v.len(), func(_, text []byte) {
		if bytes.Equal(text, args[2]) {
			matches = append(matches, index)
		}
		index++
	})
	if n != 0 {
		from, to := end(n < 0).take(max(n, -n), len(matches))
		matches = matches[from:to]
	}
	for _, i := range slices.Backward(matches) {
		v.cut(i, i+1)
	}
	v.save()
	return Int(len(matches))
}
