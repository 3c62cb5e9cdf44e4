package data

import (
	"slices"
	"strconv"
)

func get(db *DB, args [][]byte) Reply {
	v := db.open(args[0], String)
	return bulkIf(v.text, v.exists())
}

func mget(db *DB, args [][]byte) Reply {
	return each(args, func(key []byte) Reply {
		v := db.lookup(key)
		return bulkIf(v.text, v.stored == String)
	})
}

func strlen(db *DB, args [][]byte) Reply { return Int(len(db.open(args[0], String).text)) }

// stringOptions reads the options of SET or GETEX: flags, and at most one kind of expiry.
func stringOptions(args [][]byte, flags ...flag) (form timeForm, when []byte) {
	for i := 0; i < len(args); i++ {
		if !setFlag(args[i], flags...) {
			next, ok := timeOption(args[i])
			failIf(!ok || i+1 == len(args) || form.ms != 0 && form != next, errSyntax)
			i++
			form, when = next, args[i]
		}
	}
	return form, when
}

func set(db *DB, args [][]byte) Reply {
	var nx, xx, old, keep bool
	form, when := stringOptions(args[2:], flag{"nx", &nx}, flag{"xx", &xx}, flag{"get", &old}, flag{"keepttl", &keep})
	failIf(nx && xx || keep && form.ms != 0, errSyntax)
	expiry := int64(Forever)
	if form.ms != 0 {
		expiry = db.expiry(form, when, 1)
	}
	var reply Reply
	if old {
		reply = get(db, args)
	}
	v := db.lookup(args[0])
	if nx && v.exists() || xx && !v.exists() {
		return reply
	}
	if keep {
		expiry = v.expiry
	}
	if v.setString(args[1], expiry); old {
		return reply
	}
	return OK
}

func setex(form timeForm) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply {
		db.lookup(args[0]).setString(args[2], db.expiry(form, args[1], 1))
		return OK
	}
}

func setnx(db *DB, args [][]byte) Reply {
	v := db.lookup(args[0])
	if !v.exists() {
		v.setString(args[1], Forever)
	}
	return Bool(!v.exists())
}

func mset(db *DB, args [][]byte) Reply {
	if len(args)%2 != 0 {
		db.failArity()
	}
	for pair := range slices.Chunk(args, 2) {
		db.lookup(pair[0]).setString(pair[1], Forever)
	}
	return OK
}

func getset(db *DB, args [][]byte) Reply {
	old := get(db, args)
	db.v.setString(args[1], Forever)
	return old
}

func getdel(db *DB, args [][]byte) Reply {
	old := get(db, args)
	db.v.delete()
	return old
}

func getex(db *DB, args [][]byte) Reply {
	var persist bool
	form, when := stringOptions(args[1:], flag{"persist", &persist})
	failIf(persist && form.ms != 0, errSyntax)
	old := get(db, args)
	if v := &db.v; v.exists() && persist {
		v.setExpiry(Forever)
	} else if v.exists() && form.ms != 0 {
		v.setExpiry(db.expiry(form, when, 1))
	}
	return old
}

var zero = []byte("0")

// number is the text of a counter, which starts at 0.
func (v *value) number() []byte {
	if v.exists() {
		return v.text
	}
	return zero
}

// incr makes INCR and INCRBY, or with sign -1 DECR and DECRBY.
func incr(sign int64) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply {
		by := int64(1)
		if len(args) > 1 {
			by = integer(args[1])
		}
		failIf(sign < 0 && by == -1<<63, "ERR decrement would overflow")
		v := db.open(args[0], String)
		n := add(integer(v.number()), sign*by)
		v.setString(strconv.AppendInt(make([]byte, 0, 20), n, 10), v.expiry)
		return Int(n)
	}
}

func incrbyfloat(db *DB, args [][]byte) Reply {
	v := db.open(args[0], String)
	sum := addFloats(longDouble(v.number(), errFloat), longDouble(args[1], errFloat))
	v.setString(sum, v.expiry)
	return Bulk(sum)
}
