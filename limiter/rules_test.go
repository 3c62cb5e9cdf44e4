package limiter

import (
	"fmt"
	"math/big"
	"math/rand/v2"
	"testing"
	"time"

	"limitd/algo"
	"limitd/internal/testutil/testenv"
)

// These tests state the documented rules in a user's terms and check them over random
// histories. They know nothing about how state is stored.

const rulePeriod = int64(12 * time.Second) // every limit below divides it

// keyEvent is something that happened to a key. A refund by ID is not an event: it lowers
// the units of the charge, as if they had never been taken.
type keyEvent struct {
	at, units int64 // negative units: a plain refund
	limit     int64
	slot      int64 // leaky: when the caller was told to act
}

// usedOfBucket is the usage that a call under limit sees after the events.
func usedOfBucket(events []*keyEvent, now, limit int64) *big.Rat {
	used, last := new(big.Rat), &keyEvent{}
	level := func(at, rate int64) *big.Rat {
		refilled := func(rate int64) *big.Rat {
			return new(big.Rat).Sub(used, big.NewRat((at-last.at)*rate, rulePeriod))
		}
		if used.Sign() <= 0 || refilled(last.limit).Sign() <= 0 || refilled(rate).Sign() <= 0 {
			return new(big.Rat)
		}
		return refilled(rate)
	}
	for _, e := range events {
		if e.units >= 0 {
			used, last = level(e.at, e.limit), e
		}
		used.Add(used, big.NewRat(e.units, 1))
	}
	return level(now, limit)
}

// usedOfCounter is the same for fixed, sliding and log.
func usedOfCounter(algorithm string, events []*keyEvent, now int64) *big.Rat {
	var charges []keyEvent
	for _, e := range events {
		for i, back := len(charges)-1, -e.units; i >= 0 && back > 0; i-- {
			n := min(back, charges[i].units)
			charges[i].units, back = charges[i].units-n, back-n
		}
		if e.units > 0 {
			charges = append(charges, *e)
		}
	}
	used := new(big.Rat)
	for _, e := range charges {
		switch age := now/rulePeriod - e.at/rulePeriod; {
		case age == 0, algorithm == "log" && now-e.at < rulePeriod:
			used.Add(used, big.NewRat(e.units, 1))
		case age == 1 && algorithm == "sliding":
			used.Add(used, big.NewRat(e.units*(rulePeriod-now%rulePeriod), rulePeriod))
		}
	}
	return used
}

// ticket is a call with an ID, as its caller knows it.
type ticket struct {
	call     Call
	answer   algo.Verdict
	event    *keyEvent // nil: denied or fully refunded
	refunded bool
}

// history drives one key with random calls.
type history struct {
	t         *testing.T
	rng       *rand.Rand
	c         *fakeCluster
	l         *Limiter
	key       []byte
	algorithm string
	limits    []int64
	events    []*keyEvent
	tickets   []*ticket
	exact     bool // nothing was refunded by ID, so there must be exactly as much room as expected
}

func (h *history) call(cost int64) Call {
	text := fmt.Sprintf("%s:%d/12s", h.algorithm, h.limits[h.rng.IntN(len(h.limits))])
	if h.algorithm == "leaky" {
		text += ",queue=60"
	}
	return Call{Op: Take, Key: h.key, Limit: expr(h.t, text), Cost: cost}
}

func (h *history) ask(c Call) Call {
	if c = ask(h.l, c); c.Status != OK {
		h.t.Fatalf("%s: %v", h.key, c.Status)
	}
	return c
}

// take sends a call or retries it.
func (h *history) take(k *ticket) {
	got := h.ask(k.call)
	switch {
	case got.Repeated != (k.event != nil), got.Repeated && got.Verdict != k.answer:
		h.t.Fatalf("%s: retry of %+v answered %+v, repeated %v", h.key, k, got.Verdict, got.Repeated)
	case !got.Repeated && got.Verdict.Allowed:
		k.event = &keyEvent{got.At, got.Cost, got.Limit.PerPeriod(), got.At + got.Verdict.Delay}
		k.answer, k.refunded, h.events = got.Verdict, false, append(h.events, k.event)
	}
}

// refund refunds by ID, under any of the limits.
func (h *history) refund(k *ticket) (asked, returned int64) {
	c := h.call(-1 - h.rng.Int64N(2*k.call.Cost))
	c.ID, c.CountRefund = k.call.ID, true
	before := h.ask(Call{Op: Take, Key: h.key, Limit: c.Limit}).Verdict
	c = h.ask(c)
	if k.refunded {
		if c.Verdict.Remaining != before.Remaining {
			h.t.Fatalf("%s: a second refund changed %+v to %+v", h.key, before, c.Verdict)
		}
		return 0, 0
	}
	asked = min(-c.Cost, k.call.Cost)
	if rise := c.Verdict.Remaining - before.Remaining; c.N > asked || len(h.limits) == 1 && h.algorithm != "sliding" && c.N != rise {
		h.t.Fatalf("%s: asked for %d, told %d, remaining rose by %d", h.key, asked, c.N, rise)
	}
	k.refunded, h.exact = true, false
	if k.event.units -= asked; k.event.units == 0 {
		k.event = nil
	}
	return asked, c.N
}

func (h *history) step(byID bool) {
	var old *ticket
	if n := len(h.tickets); n > 0 {
		old = h.tickets[n-1-h.rng.IntN(min(n, 1<<h.rng.IntN(9)))]
	}
	switch x := h.rng.IntN(200); {
	case x < 25:
		h.c.clock.Add(h.rng.Int64N(1+rulePeriod>>h.rng.IntN(14)) / 6000 * 6000)
	case x < 26:
		h.ask(Call{Op: Reset, Key: h.key})
		h.events = nil
	case x < 36 && h.algorithm != "leaky": // a plain refund cannot know whose slot it frees
		c := h.ask(h.call(-1 - h.rng.Int64N(12)))
		h.events = append(h.events, &keyEvent{at: c.At, units: c.Cost})
	case x < 55 && old != nil:
		h.take(old)
	case x < 115 && old != nil && byID && (old.event != nil || old.refunded):
		h.refund(old)
	case x < 135:
		h.take(&ticket{call: h.call(1 + h.rng.Int64N(6))})
	default:
		k := &ticket{call: h.call(1 + h.rng.Int64N(6))}
		k.call.ID = fmt.Appendf(nil, "%s-%d", h.key, len(h.tickets))
		h.tickets = append(h.tickets, k)
		if h.take(k); x < 145 && byID && k.event != nil {
			if asked, returned := h.refund(k); asked != returned {
				h.t.Fatalf("%s: an immediate refund of %d returned %d", h.key, asked, returned)
			}
		}
	}
}

func (h *history) check() {
	c, free := h.ask(h.call(0)), int64(0)
	var used *big.Rat
	switch h.algorithm {
	case "leaky":
		for _, e := range h.events {
			if e.units > 0 && e.slot < free {
				h.t.Fatalf("%s: slot %d overlaps one that ends at %d", h.key, e.slot, free)
			} else if e.units > 0 {
				free = e.slot + e.units*rulePeriod/e.limit
			}
		}
		return
	case "gcra", "token":
		used = usedOfBucket(h.events, c.At, c.Limit.Burst)
	default:
		used = usedOfCounter(h.algorithm, h.events, c.At)
	}
	room := used.Sub(big.NewRat(c.Limit.Burst, 1), used)
	want := max(0, new(big.Int).Div(room.Num(), room.Denom()).Int64())
	if got := c.Verdict.Remaining; got > want || h.exact && got != want {
		h.t.Fatalf("%s: %d remaining under %s, want %d", h.key, got, c.Limit, want)
	}
}

// Used units carry over when the limit changes. A retry repeats its answer unless the call
// was fully refunded. A refund by ID never leaves more room than if its units had never
// been charged, and never gives two callers the same slot.
func TestRulesOverRandomHistories(t *testing.T) {
	for _, algorithm := range []string{"gcra", "token", "leaky", "fixed", "sliding", "log"} {
		t.Run(algorithm, func(t *testing.T) {
			c := newFake()
			l := c.limiter(t, func(cfg *Config) { cfg.IDTTL = time.Hour })
			for seed := range testenv.Size[uint64](4, 24) {
				h := history{
					t: t, rng: rand.New(rand.NewPCG(seed, uint64(len(algorithm)))), c: c, l: l, key: fmt.Appendf(nil, "seed %d", seed),
					algorithm: algorithm, limits: [][]int64{{20}, {600}, {10, 30, 600}}[seed%3], exact: true,
				}
				for range 300 {
					h.step(seed%4 > 0)
					h.check()
				}
			}
		})
	}
}
