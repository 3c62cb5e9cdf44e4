package proxy

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/proxy/link"
)

func TestLateProbesPostponeADial(t *testing.T) {
	for _, c := range []struct {
		name        string
		role        link.Role
		late        time.Duration
		crowded     bool
		least, most int // sweeps without a dial
	}{
		{"a prompt node", link.Leader, 0, false, 0, 0},
		{"a late node", link.Leader, 2 * lateAfter, false, postponeFor, 2 * postponeFor},
		{"a busy proxy", link.Leader, 2 * lateAfter, true, 0, 0},
		{"no leader", link.Leaderless, 2 * lateAfter, false, 0, 0},
		{"no leader and overload", link.Leaderless, 2 * urgentLateAfter, false, urgentPostponeFor, urgentPostponeFor},
	} {
		ns := idleNodes()
		ns.swept = time.Now()
		n := &node{status: link.Status{Role: c.role}, heard: ns.swept, quickest: time.Second, answered: ns.swept.Add(time.Second + c.late)}
		n.via.Store(new(address))
		ns.byKey["n"] = n
		ns.view().add(n, nil)
		if c.crowded {
			ns.crowded.set()
		}
		sweeps := 0
		for sweeps <= c.most && ns.postpones(sweeps) {
			sweeps++
		}
		if sweeps < c.least || sweeps > c.most {
			t.Errorf("%s: the dial waits for %d sweeps, want %d to %d", c.name, sweeps, c.least, c.most)
		}
	}
}

func TestAddressesAreRedialledInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := idleNodes()
		for _, name := range []string{"a", "b", "c"} {
			time.Sleep(time.Second)
			ns.addresses[name] = &address{dial: dialRecord{ended: time.Now()}}
		}
		ns.redialed = time.Now()
		order := ""
		for range 4 * redialEvery / quietSweeps {
			time.Sleep(quietSweeps)
			ns.sweep()
			for name, a := range ns.addresses {
				if a.dial.redial {
					order += name
					a.dial = dialRecord{ended: time.Now()}
				}
			}
		}
		if order != "abca" {
			t.Errorf("dialled %q", order)
		}
	})
}

func TestSurvivorGetsNoHandshakesThatSearchForALeader(t *testing.T) {
	ns := idleNodes()
	ns.sweeps = searchAfter
	a := &address{last: new(node), dial: dialRecord{ended: time.Now()}}
	ns.addresses["a"] = a
	if !ns.dialIsDue(a) {
		t.Error("a single address is not searched, although it may be a load balancer")
	}
	ns.addresses["b"], ns.addresses["c"] = &address{err: io.EOF}, &address{err: io.EOF}
	if ns.dialIsDue(a) {
		t.Error("the survivor is searched")
	}
}
