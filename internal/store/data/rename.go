package data

import "bytes"

// databases is the number of namespaces that COPY can write to.
const databases = 16

// detach opens a key that is to be moved or copied. The result stays valid while other keys are opened.
func (db *DB) detach(name []byte) *value {
	v := &value{}
	db.read(v, name)
	failIf(v.stored == Limit, WrongType)
	return v
}

// writeAs stores the value under another name, in place of whatever that holds.
func (v *value) writeAs(name []byte) {
	v.db.lookup(name).delete()
	v.key = v.db.Tx.Key(v.db.NS, name)
	if v.typ != String {
		v.writeHead()
		return
	}
	must(v.db.Tx.Put(v.key, ident, append(v.beginHead(), v.text...), v.expiry))
}

// rename makes RENAME and RENAMENX. Only the head moves, because pages are named by the collection's ID.
func rename(replace bool) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply {
		v := db.detach(args[0])
		failIf(!v.exists(), "ERR no such key")
		moves := !bytes.Equal(args[0], args[1]) && (replace || !db.lookup(args[1]).exists())
		if moves {
			v.grow(len(args[1]) - len(args[0]))
			must(db.Tx.Delete(v.key, ident))
			v.writeAs(args[1])
		}
		if replace {
			return OK
		}
		return Bool(moves)
	}
}

func copyKey(db *DB, args [][]byte) Reply {
	from, to, replace := db.NS, db.NS, false
	for options := args[2:]; len(options) > 0; options = options[1:] {
		switch {
		case Is(options[0], "replace"):
			replace = true
		case Is(options[0], "db") && len(options) > 1:
			options = options[1:]
			n := integer(options[0])
			failIf(n < 0 || n >= databases, "ERR DB index is out of range")
			to = uint8(n)
		default:
			fail(errSyntax)
		}
	}
	failIf(from == to && bytes.Equal(args[0], args[1]), "ERR source and destination objects are the same")
	v := db.detach(args[0])
	defer func() { db.NS = from }()
	if !v.exists() {
		return Int(0)
	}
	var pages []*page
	if v.height > 0 {
		v.eachPage(&v.root, v.height, func(number uint64) { pages = append(pages, v.page(number)) })
	}
	db.NS = to
	if !replace && db.lookup(args[1]).exists() {
		return Int(0)
	}
	v.grow(len(args[1]) + 32 + max(int(v.bytes), len(v.text)))
	v.id = 0
	for _, p := range pages {
		v.writePage(p)
	}
	v.writeAs(args[1])
	return Int(1)
}
