package nemesis

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"limitd/jepsen/workload"
)

// Both floods must not count too much, and only the asynchronous one may count too little.
func TestAFloodsCounterMustMatchItsReplies(t *testing.T) {
	for miscount, complaints := range map[int]int{1: 2, 0: 0, -1: 1} {
		inBubble(t, fmt.Sprint(miscount), func(t *testing.T, ctx context.Context) {
			e, l := newEnv(t, 3, 0)
			found, _ := Find("overload")
			if err := found[0].Run(ctx, e.As("overload", e.Rand)); err != nil {
				t.Fatal(err)
			}
			l.miscount = miscount // only a read after the fault sees it
			if err := e.Operate(); err != nil {
				t.Fatal(err)
			}
			if len(l.counters) != 2 || len(e.Complaints()) != complaints {
				t.Errorf("counters %v, complaints %q; want 2 and %d", l.counters, e.Complaints(), complaints)
			}
		})
	}
}

func TestAnUnreadableFloodCounterFailsTheRun(t *testing.T) {
	inBubble(t, "overload", func(t *testing.T, ctx context.Context) {
		e, l := newEnv(t, 3, 0)
		l.refusesReads = true
		found, _ := Find("overload")
		if err := found[0].Run(ctx, e.As("overload", e.Rand)); err != nil {
			t.Fatal(err)
		}
		if err := e.Operate(); !strings.Contains(fmt.Sprint(err), "cannot read the counter") {
			t.Errorf("Operate returned %v", err)
		}
	})
}

func TestAFloodWithoutAnswersDecidesNothing(t *testing.T) {
	inBubble(t, "overload", func(t *testing.T, _ context.Context) {
		e, _ := newEnv(t, 3, 0)
		var f workload.Flood
		f.InDoubt.Store(6400)
		if err := e.As("overload", e.Rand).judgeFlood(workload.FloodUser, "k", &f); err != nil || len(e.Undecided()) != 1 {
			t.Errorf("undecided: %q, error %v", e.Undecided(), err)
		}
	})
}
