package limiter

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestCatchUpWaitsForChangesThatOtherNodesAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, regionalPolicy(regionalQuota))
		stale := w.nodes[1] // it keeps its read lease throughout
		w.nodes[0].want(t, 5, "u=a", "", "leader")
		w.clock.Add(int64(25 * time.Hour))
		export := func() ([]Usage, error) {
			rows, _, err := stale.Usage(stale.docs.Current().Policies["p"], UsageQuery{EndedFrom: "2027-03-02", EndedBefore: "2027-03-03"})
			return rows, err
		}
		if rows, err := export(); err == nil {
			t.Errorf("a node that has no entry from after the range lists %+v", rows)
		}
		if status := stale.CatchUp(); status != TryAgain {
			t.Errorf("without replication: %v", status)
		}
		stale.cut.Store(true)
		if status := stale.CatchUp(); status != TryAgain {
			t.Errorf("without a leader: %v", status)
		}
		stale.cut.Store(false)
		time.AfterFunc(100*time.Millisecond, stale.replicate)
		if status := stale.CatchUp(); status != OK {
			t.Fatalf("with slow replication: %v", status)
		}
		if rows, err := export(); err != nil || len(rows) != 1 || rows[0].Used != 5 {
			t.Errorf("%+v, %v", rows, err)
		}
	})
}

func TestCatchUpNeedsNoRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFake().limiter(t, func(c *Config) {
			c.MaxMemory = 1
			c.DiskLow = func() bool { return true }
		})
		if status := l.CatchUp(); status != OK {
			t.Error(status)
		}
	})
}
