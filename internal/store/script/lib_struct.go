package script

import (
	encoding "encoding/binary"
	"math"
	"slices"
	"strings"
)

// The struct library converts between numbers and the bytes of C types, as Redis does on x86-64.
var structLibrary = library{"pack": structPack, "unpack": structUnpack, "size": structSize}

const maxIntegerBytes = 32

// structFormat reads a format string, one field at a time.
type structFormat struct {
	call
	rest      string
	bigEndian bool
	align     int

	code byte // of the present field
	size int
}

func newStructFormat(c call) *structFormat {
	text, _, _ := strings.Cut(c.stringArg(1), "\x00")
	c.spend(len(text))
	return &structFormat{call: c, rest: text, align: 1}
}

var fieldSizes = map[byte]int{'b': 1, 'B': 1, 'h': 2, 'H': 2, 'l': 8, 'L': 8, 'T': 8, 'f': 4, 'd': 8, 'x': 1, 's': 0}

// next advances to the next field, and reports whether there is one.
func (f *structFormat) next() bool {
	for f.rest != "" {
		f.code, f.rest = f.rest[0], f.rest[1:]
		switch f.code {
		case ' ':
		case '<', '>':
			f.bigEndian = f.code == '>'
		case '!':
			if f.align = f.number(8); f.align == 0 || f.align&(f.align-1) != 0 {
				f.raise("alignment %d is not a power of 2", f.align)
			}
		case 'c':
			f.size = f.number(1)
			return true
		case 'i', 'I':
			if f.size = f.number(4); f.size > maxIntegerBytes {
				f.raise("integral size %d is larger than limit of %d", f.size, maxIntegerBytes)
			}
			return true
		default:
			size, known := fieldSizes[f.code]
			if !known {
				f.argError(1, "invalid format option '"+string(f.code)+"'")
			}
			f.size = size
			return true
		}
	}
	return false
}

// number reads the digits after an option.
func (f *structFormat) number(otherwise int) (n int) {
	if f.rest == "" || f.rest[0]-'0' > 9 {
		return otherwise
	}
	for ; f.rest != "" && f.rest[0]-'0' <= 9; f.rest = f.rest[1:] {
		if n = 10*n + int(f.rest[0]-'0'); n > math.MaxInt32 {
			f.raise("integral size overflow")
		}
	}
	return n
}

// padding is the number of bytes before the present field, if that many precede it.
func (f *structFormat) padding(offset int) int {
	if f.size == 0 || f.code == 'c' {
		return 0
	}
	unit := min(f.size, f.align)
	return (unit - offset&(unit-1)) & (unit - 1)
}

// encode returns the bytes of a numeric field.
func (f *structFormat) encode(x float64) string {
	var bits uint64
	switch {
	case f.code == 'f':
		bits = uint64(math.Float32bits(float32(x)))
	case f.code == 'd':
		bits = math.Float64bits(x)
	case x >= 1<<64:
	case x >= 1<<63:
		bits = uint64(x)
	default:
		bits = uint64(truncate(x))
	}
	var all [maxIntegerBytes]byte
	encoding.LittleEndian.PutUint64(all[:], bits)
	if f.bigEndian {
		slices.Reverse(all[:f.size])
	}
	return string(all[:f.size])
}

// decode is the reverse of encode.
func (f *structFormat) decode(field string) float64 {
	var all [maxIntegerBytes]byte
	copy(all[:], field)
	if f.bigEndian {
		slices.Reverse(all[:f.size])
	}
	bits, unused := encoding.LittleEndian.Uint64(all[:]), 64-8*min(f.size, 8)
	switch f.code {
	case 'f':
		return float64(math.Float32frombits(uint32(bits)))
	case 'd':
		return math.Float64frombits(bits)
	case 'b', 'h', 'i', 'l':
		return float64(int64(bits<<unused) >> unused)
	}
	return float64(bits)
}

func structPack(c call) []value {
	out, arg := builder{vm: c.VM}, 2
	for f := newStructFormat(c); f.next(); {
		out.add(strings.Repeat("\x00", f.padding(out.b.Len())))
		switch f.code {
		case 'x':
			out.add("\x00")
			continue
		case 's':
			out.add(c.stringArg(arg))
			out.add("\x00")
		case 'c':
			text := c.stringArg(arg)
			if len(text) < f.size {
				c.argError(arg, "string too short")
			}
			if f.size > 0 {
				text = text[:f.size]
			}
			out.add(text)
		default:
			out.add(f.encode(c.numberArg(arg)))
		}
		arg++
	}
	return c.result(out.value())
}

func structUnpack(c call) []value {
	f, text, at := newStructFormat(c), c.stringArg(2), c.optionalInt(3, 1)-1
	if at < 0 {
		c.argError(3, "offset must be 1 or greater")
	}
	from := c.top
	for f.next() {
		at += f.padding(at)
		if f.code == 'c' && f.size == 0 { // the previous value is the length
			length, ok := 0.0, c.top > from
			if ok {
				length, ok = parseNumber(c.display(c.pop(c.top - 1)[0]))
			}
			if !ok {
				c.raise("format 'c0' needs a previous size")
			}
			f.size = int(truncate(length))
		}
		if f.size < 0 || f.size > len(text)-at {
			c.argError(2, "data string too short")
		}
		field := text[at : at+f.size]
		switch f.code {
		case 'x':
		case 's':
			var ended bool
			if field, _, ended = strings.Cut(text[at:], "\x00"); !ended {
				c.raise("unfinished string in data")
			}
			at++
			fallthrough
		case 'c':
			c.allocString(len(field), len(field))
			c.push(str(field))
		default:
			c.push(number(f.decode(field)))
		}
		at += len(field)
	}
	c.push(number(at + 1))
	return c.pop(from)
}

func structSize(c call) []value {
	size := 0
	for f := newStructFormat(c); f.next(); {
		if f.code == 's' || f.code == 'c' && f.size == 0 {
			c.argError(1, "options 's' and 'c0' have no fixed size")
		}
		size += f.padding(size) + f.size
	}
	return c.result(number(size))
}
