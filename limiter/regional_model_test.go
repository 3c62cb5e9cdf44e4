package limiter

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/testutil/testenv"
)

const oneDay = 24 * time.Hour

func (w *world) usageRows(period string) []Usage {
	leader := w.nodes[0]
	rows, _, _ := leader.Usage(leader.docs.Current().Policies["p"], UsageQuery{Rule: "r", Period: period, Count: 100})
	return rows
}

// invoices lists the totals since a time. It fails the test if two periods overlap.
func (w *world) invoices(t *testing.T, since int64) (all []string, units int64) {
	var end time.Time
	for at := since; at <= w.clock.Load()+int64(oneDay); at += int64(oneDay) {
		for _, row := range w.usageRows(time.Unix(0, at).UTC().Format(time.DateOnly)) {
			text := fmt.Sprint(row.PeriodStart.UTC(), " to ", row.PeriodEnd.UTC(), ": ", row.Used)
			if slices.Contains(all, text) {
				continue
			}
			if row.PeriodStart.Before(end) {
				t.Fatalf("%s overlaps one of %q", text, all)
			}
			all, units, end = append(all, text), units+row.Used, *row.PeriodEnd
		}
	}
	return all, units
}

// Late reports leave the counter and the totals that the same calls leave at a leader alone. If the
// billing day changes or an adjustment opens a period while reports are unconfirmed, they still bill every unit once.
func TestLateReportsBillAsTheLeaderWould(t *testing.T) {
	for seed := range testenv.Size[uint64](16, 160) {
		synctest.Test(t, func(t *testing.T) {
			doc := regionalPolicy(`limits = "fixed:1000000/month", anchor = "d", keep = "900d"`)
			alone, regional, random := newWorld(t, 0, doc), newWorld(t, 1, doc), rand.New(rand.NewPCG(seed, 80))
			since, day, admitted, orderly := alone.clock.Load(), 1+random.IntN(31), int64(0), seed%2 == 0
			move := func(d time.Duration) { alone.clock.Add(int64(d)); regional.clock.Add(int64(d)) }
			call := func(node int, where string) {
				cost, attributes := 1+random.Int64N(99), fmt.Sprint("u=a d=", day)
				alone.nodes[0].want(t, cost, attributes, "", "leader")
				regional.nodes[node].want(t, cost, attributes, "", where)
				admitted += cost
			}
			adjust := func() {
				if orderly || random.IntN(2) == 0 {
					return
				}
				call := commandCall(CommandAdjust, "p", "r", 1000, fmt.Sprint(admitted), "", "", "u=a", fmt.Sprint("d=", 1+random.IntN(31)))
				if c := ask(regional.nodes[0].Limiter, call); c.Status != OK {
					t.Fatal(c.ErrorText())
				}
				admitted += 1000
			}
			for range 5 {
				adjust()
				regional.settle()
				if random.IntN(2) == 0 {
					day = 1 + (day+30+[]int{-2, -1, 1, random.IntN(31)}[random.IntN(4)])%31
					if orderly {
						call(0, "leader")
						regional.settle()
					}
				}
				if rows := alone.usageRows(""); len(rows) > 0 && random.IntN(3) > 0 {
					move(max(0, time.Duration(rows[0].PeriodEnd.UnixNano()-alone.clock.Load())-time.Minute))
				} else {
					move(time.Duration(random.IntN(70)) * oneDay)
				}
				regional.nodes[1].cut.Store(true)
				call(1, "local")
				move([]time.Duration{0, 2 * time.Minute, 2 * time.Minute, 3 * oneDay}[random.IntN(4)])
				if !orderly && random.IntN(2) == 0 {
					day = 1 + random.IntN(31)
				}
				adjust()
				if random.IntN(2) == 0 {
					call(0, "leader")
				}
				regional.settle()

				want, _ := alone.invoices(t, since)
				got, billed := regional.invoices(t, since)
				if billed != admitted || orderly && (!slices.Equal(got, want) || regional.used("") != alone.used("")) {
					t.Fatalf("seed %d: %d admitted; counter %d, want %d; totals\n%q, want\n%q", seed, admitted, regional.used(""), alone.used(""), got, want)
				}
			}
		})
	}
}

func TestALateReportExtendsNoTentativeTotalIntoTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, regionalPolicy(`limits = "fixed:400/month", anchor = "d", keep = "400d"`))
		since := w.clock.Load() // a minute before the 2nd
		ask(w.nodes[0].Limiter, commandCall(CommandAdjust, "p", "r", 1000, "a", "", "", "u=a", "d=2"))
		w.settle()
		w.nodes[1].cut.Store(true)
		w.nodes[1].want(t, 7, "u=a d=20", "", "local")
		w.clock.Add(int64(2 * time.Minute))
		ask(w.nodes[0].Limiter, commandCall(CommandAdjust, "p", "r", 500, "b", "", "", "u=a", "d=20"))
		w.settle()
		if all, units := w.invoices(t, since); units != 1507 {
			t.Errorf("billed %q", all)
		}
	})
}
