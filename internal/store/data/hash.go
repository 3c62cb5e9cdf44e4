package data

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strconv"
)

// A hash maps a field to a sequence number and its value. Redis lists small hashes in the
// order of insertion, and scripts rely on that.

func (v *value) field(name []byte) ([]byte, bool) {
	stored, found := v.get(name)
	_, size := binary.Uvarint(stored)
	return stored[size:], found
}

func (v *value) setField(name, text []byte) {
	stored, found := v.get(bounded(name, MaxMember, "a field"))
	sequence, _ := binary.Uvarint(stored)
	if !found {
		v.sequence++
		sequence = uint64(v.sequence)
	}
	v.put(name, append(binary.AppendUvarint(make([]byte, 0, 64), sequence), bounded(text, MaxElement, "a hash value")...))
}

func hset(db *DB, args [][]byte) Reply {
	if len(args)%2 == 0 {
		db.failArity()
	}
	v := db.open(args[0], Hash)
	before := v.len()
	for pair := range slices.Chunk(args[1:], 2) {
		v.setField(pair[0], pair[1])
	}
	v.save()
	return Int(v.len() - before)
}

func hmset(db *DB, args [][]byte) Reply {
	hset(db, args)
	return OK
}

func hsetnx(db *DB, args [][]byte) Reply {
	if hexists(db, args).Int == 1 {
		return Int(0)
	}
	return hset(db, args)
}

func hget(db *DB, args [][]byte) Reply { return bulkIf(db.open(args[0], Hash).field(args[1])) }

func hexists(db *DB, args [][]byte) Reply { return Bool(hget(db, args).Type != ReplyNull) }

func hstrlen(db *DB, args [][]byte) Reply { return Int(len(hget(db, args).Text)) }

func hmget(db *DB, args [][]byte) Reply {
	v := db.open(args[0], Hash)
	return each(args[1:], func(name []byte) Reply { return bulkIf(v.field(name)) })
}

// removeEntries makes HDEL and SREM.
func removeEntries(t Type) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply {
		v := db.open(args[0], t)
		before := v.len()
		for _, name := range args[1:] {
			v.remove(name)
		}
		v.save()
		return Int(before - v.len())
	}
}

func length(t Type) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply { return Int(db.open(args[0], t).len()) }
}

// hgetall makes HGETALL, HKEYS and HVALS, which list columns of (field, value).
func hgetall(as ReplyType, columns ...int) func(*DB, [][]byte) Reply {
	type row struct {
		sequence uint64
		columns  [2][]byte
	}
	return func(db *DB, args [][]byte) Reply {
		v, reply := db.open(args[0], Hash), Reply{Type: as}
		rows := make([]row, 0, v.len())
		v.each(0, v.len(), func(name, stored []byte) {
			sequence, size := binary.Uvarint(stored)
			rows = append(rows, row{sequence, [2][]byte{name, stored[size:]}})
		})
		slices.SortFunc(rows, func(a, b row) int { return cmp.Compare(a.sequence, b.sequence) })
		reply.Items = slices.Grow(reply.Items, len(rows)*len(columns))
		for _, r := range rows {
			for _, column := range columns {
				reply.Items = append(reply.Items, Bulk(r.columns[column]))
			}
		}
		return reply
	}
}

// updateField replaces a numeric field, which starts at 0.
func (db *DB) updateField(key, name []byte, next func(old []byte) []byte) []byte {
	v := db.open(key, Hash)
	old, found := v.field(name)
	if !found {
		old = zero
	}
	text := next(old)
	v.setField(name, text)
	if found { // as for strings, a counter can gain a digit when memory is full
		v.bytesBefore = v.bytes
	}
	v.save()
	return text
}

func hincrby(db *DB, args [][]byte) Reply {
	by := integer(args[2])
	return Int(integer(db.updateField(args[0], args[1], func(old []byte) []byte {
		return strconv.AppendInt(db.digits[:0], add(integerOr(old, "ERR hash value is not an integer"), by), 10)
	})))
}

func hincrbyfloat(db *DB, args [][]byte) Reply {
	by := longDouble(args[2], errFloat)
	failIf(by.IsInf(), "ERR value is NaN or Infinity")
	return Bulk(db.updateField(args[0], args[1], func(old []byte) []byte {
		return addFloats(longDouble(old, "ERR hash value is not a float"), by)
	}))
}
