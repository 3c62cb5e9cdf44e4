package data

import (
	"fmt"
	"math"
)

// timeForm says how an argument states an expiry.
type timeForm struct {
	ms       int64 // in its unit
	absolute bool
}

var (
	inSeconds = timeForm{1000, false}
	inMillis  = timeForm{1, false}
	atSeconds = timeForm{1000, true}
	atMillis  = timeForm{1, true}
)

// timeOption reads the keyword EX, PX, EXAT or PXAT.
func timeOption(arg []byte) (timeForm, bool) {
	for i, name := range [...]string{"ex", "px", "exat", "pxat"} {
		if Is(arg, name) {
			return [...]timeForm{inSeconds, inMillis, atSeconds, atMillis}[i], true
		}
	}
	return timeForm{}, false
}

// expiry returns the cluster time that an argument stands for. One after 2262 saturates.
func (db *DB) expiry(form timeForm, arg []byte, least int64) int64 {
	n, base := integer(arg), db.Tx.Now()
	date := (base + db.Offset) / 1e6
	if form.absolute {
		base, date = -db.Offset, 0
	}
	if n < least || n < math.MinInt64/form.ms || n > (math.MaxInt64-max(0, date))/form.ms {
		fail("ERR invalid expire time in '" + db.cmd.Name + "' command")
	}
	return base + min(max(0, n*form.ms), (Forever-1-max(0, base))/1e6)*1e6
}

// expiring opens a key whose expiry is to be read or set. That of a limit follows from its state.
func (db *DB) expiring(name []byte) *value {
	v := db.lookup(name)
	failIf(v.stored == Limit, WrongType)
	return v
}

func expire(form timeForm) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply {
		var nx, xx, gt, lt bool
		for _, arg := range args[2:] {
			if !setFlag(arg, flag{"nx", &nx}, flag{"xx", &xx}, flag{"gt", &gt}, flag{"lt", &lt}) {
				fail(fmt.Sprintf("ERR Unsupported option %.128s", arg))
			}
		}
		failIf(nx && (xx || gt || lt), "ERR NX and XX, GT or LT options at the same time are not compatible")
		failIf(gt && lt, "ERR GT and LT options at the same time are not compatible")
		expiry := db.expiry(form, args[1], math.MinInt64)
		v := db.expiring(args[0])
		if !v.exists() || nx && v.expiry != Forever || xx && v.expiry == Forever || gt && expiry <= v.expiry || lt && expiry >= v.expiry {
			return Int(0)
		}
		v.setExpiry(expiry)
		return Int(1)
	}
}

type flag struct {
	name string
	set  *bool
}

// setFlag sets the flag that an argument names, and reports whether there is one.
func setFlag(arg []byte, flags ...flag) bool {
	for _, f := range flags {
		if Is(arg, f.name) {
			*f.set = true
			return true
		}
	}
	return false
}

func expireTime(form timeForm) func(*DB, [][]byte) Reply {
	return func(db *DB, args [][]byte) Reply {
		switch v := db.expiring(args[0]); {
		case !v.exists():
			return Int(-2)
		case v.expiry == Forever:
			return Int(-1)
		default:
			return Int((int64(uint64(v.expiry+db.Offset)/1e6) + form.ms/2) / form.ms)
		}
	}
}

func persist(db *DB, args [][]byte) Reply {
	v := db.expiring(args[0])
	if v.expiry == Forever {
		return Int(0)
	}
	v.setExpiry(Forever)
	return Int(1)
}
