package algo

import "encoding/binary"

// A ledger tells how much of one charge a record still holds, so that refunding the charge
// cannot return another caller's units. A record gets one with its first tracked charge.
//
// The ledger treats the record as a queue. Every charge, tracked or not, takes the next
// positions at the end. Whatever lowers the record's total without naming a charge (refill,
// a new window, a plain refund) drains the queue from the head. Refunding a charge removes
// the part of it that the head has not reached and leaves a hole. Those units had no
// influence on anything else, so removing them equals never having charged them.
//
//	end - head - sum of holes = the amount that the record holds
//
// Beyond maxHoles, the two closest holes are merged at the earlier position. The head then
// passes the charges between them too soon, which can only make their refunds smaller.
// A reset or expired record loses its ledger, and the next one has another tag.
type ledger struct {
	tag       uint64 // 0: no ledger
	head, end int64
	n         int
	holes     [maxHoles + 1]hole // sorted by start
}

type hole struct{ start, size int64 }

const maxHoles = 32

// charge appends amount, after which the record holds held. A tag starts a ledger if
// there is none.
func (g *ledger) charge(amount, held int64, tag uint64) Mark {
	if g.tag == 0 || amount == held || g.end > maxSpan-amount {
		g.tag, g.head, g.end, g.n = tag, 0, held, 0
	} else {
		g.end += amount
		g.drainTo(held)
	}
	if tag == 0 {
		return Mark{}
	}
	return Mark{g.tag, g.end}
}

// before is the amount that is queued ahead of a position.
func (g *ledger) before(position int64) int64 {
	n := position - g.head
	for _, h := range g.holes[:g.n] {
		if h.start <= position {
			n -= h.size
		}
	}
	return n
}

// drainTo advances the head until the queue holds held.
func (g *ledger) drainTo(held int64) {
	drain, passed := g.before(g.end)-held, 0
	if drain <= 0 {
		return
	}
	for ; passed < g.n && g.holes[passed].start < g.head+drain; passed++ {
		gap := max(0, g.holes[passed].start-g.head)
		g.head, drain = g.head+gap+g.holes[passed].size, drain-gap
	}
	g.head += drain
	g.n = copy(g.holes[:], g.holes[passed:g.n])
}

// refundable is how much of the last n positions of a charge is still queued, given that
// the record holds held.
func (g *ledger) refundable(m Mark, n, held int64) int64 {
	if m.Tag != g.tag || m.End > g.end {
		return 0
	}
	g.drainTo(held)
	return max(0, min(n, held, m.End-g.head, g.before(g.end)))
}

// remove makes a hole of the last n positions of a charge.
func (g *ledger) remove(m Mark, n int64) {
	i := g.n
	for ; i > 0 && g.holes[i-1].start > m.End-n; i-- {
		g.holes[i] = g.holes[i-1]
	}
	g.holes[i] = hole{m.End - n, n}
	gap := func(i int) int64 { return g.holes[i].start - g.holes[i-1].start - g.holes[i-1].size }
	for g.n++; g.n > 1; g.n-- {
		closest := 1
		for i := 2; i < g.n; i++ {
			if gap(i) < gap(closest) {
				closest = i
			}
		}
		if gap(closest) > 0 && g.n <= maxHoles {
			return
		}
		g.holes[closest-1].size += g.holes[closest].size
		copy(g.holes[closest:], g.holes[closest+1:g.n])
	}
}

// ledgers are those of one record. A sliding counter has one for even windows and one for
// odd windows; the other algorithms use the first. FORMAT.md describes the encoding.
type ledgers [2]ledger

// ledgerMagic, plus the ledger's index, is the first byte of an encoded ledger.
const ledgerMagic = 0xa0

// of returns the ledger for charges made at a time.
func (all *ledgers) of(l *Limit, at int64) *ledger {
	if l.Algorithm != Sliding {
		return &all[0]
	}
	return &all[(at-mod(at, l.period))/l.period&1]
}

func (all *ledgers) append(dst []byte) []byte {
	for i := range all {
		g := &all[i]
		if g.tag == 0 {
			continue
		}
		dst = binary.LittleEndian.AppendUint64(append(dst, ledgerMagic+byte(i), byte(g.n)), g.tag)
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(g.end)), uint64(g.head))
		start := int64(0)
		for _, h := range g.holes[:g.n] {
			dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(h.start-start)), uint64(h.size))
			start = h.start
		}
	}
	return dst
}

// split reads the ledgers at the end of a state and returns the rest. If they are malformed
// it returns the whole state, which the algorithm then refuses for its length.
func (all *ledgers) split(a Algorithm, state []byte) (core []byte) {
	size := min(len(state), a.coreSize())
	b, ok := state[size:], true
	upTo := func(most int64) int64 {
		v, n := binary.Uvarint(b)
		if ok = ok && n > 0 && v <= uint64(most); !ok {
			return 0
		}
		b = b[n:]
		return int64(v)
	}
	for i := range all {
		if len(b) < 10 || b[0] != ledgerMagic+byte(i) || b[1] > maxHoles {
			continue
		}
		g := &all[i]
		g.n, g.tag, b = int(b[1]), binary.LittleEndian.Uint64(b[2:]), b[10:]
		g.end = upTo(maxSpan)
		g.head = upTo(g.end)
		start, queued := int64(0), g.end-g.head
		for j := range g.n {
			start += upTo(g.end - start)
			g.holes[j] = hole{start, upTo(queued)}
			queued -= g.holes[j].size
		}
	}
	if !ok || len(b) > 0 {
		*all = ledgers{}
		return state
	}
	return state[:size]
}
