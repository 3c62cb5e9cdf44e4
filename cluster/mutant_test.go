//go:build mutant

package cluster

import (
	"errors"
	"testing"
	"time"

	"limitd/fsm"
	"limitd/mutant"
)

// choose turns a defect on until the test is over and its nodes are stopped.
func choose(t *testing.T, name string) {
	t.Cleanup(func() { mutant.Choose("") })
	mutant.Choose(name)
}

func TestDefectOfALeadersTimeShows(t *testing.T) {
	virtual(t, func(t *testing.T) {
		choose(t, "no-clamp-of-t")
		c := startTestCluster(t, 1)
		n := c.leader()
		put(t, n, "a")
		before := n.FSM().Time()
		n.clock.wall.Add(-int64(time.Hour))
		put(t, n, "b")
		if after := n.FSM().Time(); after > before-int64(time.Minute) {
			t.Errorf("the leader's wall clock went back by an hour, cluster time by %s", time.Duration(before-after))
		}
	})
}

func TestDefectOfAFollowersTouchShows(t *testing.T) {
	virtual(t, func(t *testing.T) {
		choose(t, "denial-out-of-touch")
		c := startTestCluster(t, 3)
		f := c.others(c.leader())[0]
		c.sever(f)
		f.clock.boot.Add(int64(time.Hour))
		if _, ok := f.Touch(); !ok {
			t.Error("an hour after it was cut off it answers no more")
		}
	})
}

func TestDefectOfTransfersShows(t *testing.T) {
	virtual(t, func(t *testing.T) {
		choose(t, "transfer-without-guard")
		c := startTestCluster(t, 3)
		l := c.leader()
		to := c.others(l)[0]
		c.sever(to)
		put(t, l, "missed")
		if err := l.transfers.handOver(to.cfg.ID); err == nil || l.Leading() {
			t.Errorf("after a transfer to %s, who is cut off: %v, leading %v", to.cfg.ID, err, l.Leading())
		}
	})
}

// A leader that does not wait decides on a state that is about to change; the entry
// before it makes its batch void, and the other half of the defect applies it.
func TestDefectOfTheBarrierShows(t *testing.T) {
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 1)
		n := c.leader()
		n.lead.mu.Lock()
		n.lead.current.Store(nil)
		n.lead.mu.Unlock()
		if _, err := n.Begin(); !errors.Is(err, errNotLeading) {
			t.Fatal(err)
		}
		choose(t, "void-batch-applied")
		n.proposer.leadAtOnce(t.Context())
		first, err := n.Begin()
		if err != nil {
			t.Fatal("it waits for its barrier: ", err)
		}
		second := putEntry(first, "second")
		if _, o := n.Commit(putEntry(first, "first")); o != fsm.Applied {
			t.Fatal(o)
		}
		if _, err := n.Begin(); err != nil {
			t.Fatal(err)
		}
		if _, o := n.Commit(second); o != fsm.Applied || !has(n, "second") {
			t.Errorf("a batch decided on an old state is %s", o)
		}
	})
}

func TestDefectsOfTheExclusiveLeaseShow(t *testing.T) {
	for defect, outwait := range map[string]bool{"peek-on-read-lease": true, "lease-not-outwaited": false} {
		t.Run(defect, func(t *testing.T) { // not in parallel: the choice is global
			virtual(t, func(t *testing.T) {
				choose(t, defect)
				if !falseAlarm(t, outwait) {
					t.Error("the deposed leader answers no stale peek")
				}
			})
		})
	}
}
