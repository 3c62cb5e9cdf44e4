package data

import (
	"math"
	"math/big"
	"strconv"
)

// increxOptions are the options of INCREX, from Redis 8.8.
type increxOptions struct {
	by, lower, upper              *big.Float // 64 bits hold every integer exactly too
	expiry                        int64      // 0: keep it
	float, saturate, persist, enx bool
}

func (o *increxOptions) number(b []byte, name string) *big.Float {
	if o.float {
		return longDouble(b, "ERR "+name+" is not a valid float")
	}
	return new(big.Float).SetInt64(integerOr(b, "ERR "+name+" is not an integer or out of range"))
}

func (o *increxOptions) read(db *DB, args [][]byte) {
	var lower, upper, when *[]byte // read at the end
	var whenForm timeForm
	for i := 0; i < len(args); i++ {
		arg := args[i]
		switch form, timed := timeOption(arg); {
		case Is(arg, "saturate") && !o.saturate:
			o.saturate = true
		case Is(arg, "enx") && !o.enx && !o.persist:
			o.enx = true
		case Is(arg, "persist") && o.expiry == 0 && !o.enx:
			o.persist, o.expiry = true, Forever
		case i+1 == len(args):
			fail(errSyntax)
		case timed && o.expiry == 0:
			o.expiry, when, whenForm, i = Forever, &args[i+1], form, i+1
		case (Is(arg, "byint") || Is(arg, "byfloat")) && o.by == nil:
			o.float = Is(arg, "byfloat")
			o.by, i = o.number(args[i+1], "Increment"), i+1
			failIf(o.by.IsInf(), "ERR BYFLOAT increment cannot be Infinity")
		case Is(arg, "lbound") && lower == nil:
			lower, i = &args[i+1], i+1
		case Is(arg, "ubound") && upper == nil:
			upper, i = &args[i+1], i+1
		default:
			fail(errSyntax)
		}
	}
	bound := func(arg *[]byte, name string, otherwise int64) *big.Float {
		switch {
		case arg != nil:
			return o.number(*arg, name)
		case o.float:
			return big.NewFloat(math.Copysign(math.MaxFloat64, float64(otherwise)))
		}
		return new(big.Float).SetInt64(otherwise)
	}
	if o.lower, o.upper = bound(lower, "LBOUND", math.MinInt64), bound(upper, "UBOUND", math.MaxInt64); o.by == nil {
		o.by = big.NewFloat(1)
	}
	failIf(o.lower.Cmp(o.upper) > 0, "ERR LBOUND can't be greater than UBOUND")
	failIf(o.enx && o.expiry == 0, "ERR ENX flag requires an expiration")
	if when != nil {
		o.expiry = max(1, db.expiry(whenForm, *when, 1))
	}
}

func (o *increxOptions) reply(x *big.Float) Reply {
	if o.float {
		return Reply{Type: ReplyDouble, Text: formatLongDouble(x)}
	}
	n, accuracy := x.Int64()
	failIf(accuracy != big.Exact, "ERR applied increment would overflow")
	return Int(n)
}

func increx(db *DB, args [][]byte) Reply {
	var o increxOptions
	o.read(db, args[1:])
	v := db.open(args[0], String)
	old := o.number(v.number(), "value")
	failIf(old.IsInf(), "ERR value cannot be Infinity")
	sum := new(big.Float).Add(old, o.by)
	switch low, high := sum.Cmp(o.lower) < 0, sum.Cmp(o.upper) > 0; {
	case (low || high) && !o.saturate:
		return Array(o.reply(old), o.reply(new(big.Float)))
	case low:
		sum = o.lower
	case high:
		sum = o.upper
	}
	result := o.reply(sum)
	text := []byte(result.Text)
	if !o.float {
		text = strconv.AppendInt(text, result.Int, 10)
	}
	if o.expiry == 0 || o.enx && v.expiry != Forever {
		o.expiry = v.expiry
	}
	v.setString(text, o.expiry)
	return Array(result, o.reply(old.Sub(sum, old)))
}
