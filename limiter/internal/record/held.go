package record

import (
	"encoding/binary"
	"slices"
	"sort"
)

// Held is the root of the tree that sums the holds on one limit.
type Held struct {
	Epoch uint64 // tells this root from an earlier one that was reset
	Pages Spans  // the total of each page of earlier spans
	Tail  Spans  // the latest spans
}

// Append encodes the record.
func (h *Held) Append(dst []byte) []byte {
	return append(appendBytes(appendUint64(dst, h.Epoch), []byte(h.Pages)), h.Tail...)
}

// DecodeHeld reads what Append wrote. It does not allocate.
func DecodeHeld(b []byte) (Held, error) {
	in := reader{b: b}
	h := Held{Epoch: in.uint64(), Pages: in.bytes(), Tail: in.rest()}
	if len(h.Pages)%spanSize != 0 || len(h.Tail)%spanSize != 0 {
		in.fail()
	}
	return h, in.done("held units")
}

// Span sums the holds that expire at one time, or those of the page that ends at that time.
type Span struct{ Until, Units, Holds int64 }

// Negated returns the span that cancels x.
func (x Span) Negated() Span { return Span{Until: x.Until, Units: -x.Units, Holds: -x.Holds} }

// Spans is a list ordered by time, in its stored form. A page of the tree is one.
type Spans []byte

const spanSize = 24

// Len is the number of spans.
func (s Spans) Len() int { return len(s) / spanSize }

// At returns the i-th span.
func (s Spans) At(i int) Span {
	b, le := s[i*spanSize:][:spanSize], binary.LittleEndian
	return Span{Until: int64(le.Uint64(b)), Units: int64(le.Uint64(b[8:])), Holds: int64(le.Uint64(b[16:]))}
}

// Index is that of the first span that ends at t or later.
func (s Spans) Index(t int64) int {
	return sort.Search(s.Len(), func(i int) bool { return s.At(i).Until >= t })
}

// From returns the spans from the i-th on.
func (s Spans) From(i int) Spans { return s[i*spanSize:] }

// Before returns the first i spans.
func (s Spans) Before(i int) Spans { return s[:i*spanSize] }

// Total sums the spans. Its time is that of the last.
func (s Spans) Total() (sum Span) {
	for i := range s.Len() {
		x := s.At(i)
		sum = Span{Until: x.Until, Units: sum.Units + x.Units, Holds: sum.Holds + x.Holds}
	}
	return sum
}

// Add adds x, which may be negative, to the span of its time. It modifies s.
func (s Spans) Add(x Span) Spans {
	i := s.Index(x.Until)
	end := i
	if i < s.Len() && s.At(i).Until == x.Until {
		x.Units, x.Holds, end = x.Units+s.At(i).Units, x.Holds+s.At(i).Holds, i+1
	}
	b := make([]byte, 0, spanSize)
	if x.Holds > 0 {
		b = appendUint64(appendUint64(appendUint64(b, uint64(x.Until)), uint64(x.Units)), uint64(x.Holds))
	}
	return slices.Replace(s, i*spanSize, end*spanSize, b...)
}
