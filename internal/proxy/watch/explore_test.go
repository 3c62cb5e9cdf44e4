package watch

import (
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/proxy/link"
)

// inFleet returns a watcher that knows the fleet's size.
func inFleet(proxies int) *Watcher {
	w := idleWatcher()
	w.nodes["n"] = &Node{status: link.Status{Gauges: link.Gauges{Proxies: proxies}}}
	return w
}

// Each address failed 10 s ago, and has the middle place. TestFleet in jepsen/sim shows what the rules achieve.
func TestOnlyALargeFleetSpreadsItsDials(t *testing.T) {
	ago := time.Now().Add(-10 * time.Second)
	mute := &Node{state: silent, mute: 10 * time.Second, failed: ago}
	for name, c := range map[string]struct {
		nodesUp int
		last    *Node
		dial    dialRecord
		waits   bool
	}{
		"a dead node":                      {1, nil, dialRecord{ended: ago}, true},
		"a busy proxy without the leader":  {1, nil, dialRecord{ended: ago, leaderless: 15}, false},
		"an old link that is silent":       {1, mute, dialRecord{ended: ago.Add(-time.Hour)}, true},
		"a search behind a load balancer":  {1, &Node{state: up}, dialRecord{ended: ago, leaderless: searchAfter}, true},
		"no node":                          {0, nil, dialRecord{ended: ago}, false},
		"links that may have been dropped": {0, mute, dialRecord{ended: ago}, false},
		"nodes that are known to be slow":  {0, mute, dialRecord{ended: ago, slow: true}, true},
	} {
		for proxies, want := range map[int]bool{100: true, 2000: !c.waits} {
			w, a := inFleet(proxies), &address{last: c.last, dial: c.dial}
			w.View().NodesUp = c.nodesUp
			w.View().outage.began = ago.Add(-2 * time.Hour)
			a.dial.place = 0.5
			if w.dialIsDue(a) != want {
				t.Errorf("%s, with %d proxies: due should be %v", name, proxies, want)
			}
		}
	}
}

func TestLargeFleetRechecksLessOften(t *testing.T) {
	for proxies, want := range map[int]time.Duration{100: 30 * time.Second, 1500: 3 * time.Minute, 100000: 330 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			const rechecks = 5000
			w, began := inFleet(proxies), time.Now()
			w.addresses["a"] = new(address)
			for range rechecks {
				time.Sleep(time.Until(w.recheckAt))
				w.planRecheck()
			}
			if mean := time.Since(began) / rechecks; (mean - want).Abs() > want/10 {
				t.Errorf("%d proxies recheck every %v, want about %v", proxies, mean, want)
			}
		})
	}
}

func TestCallDoesNotWaitForADialThatIsSpread(t *testing.T) {
	w, now := inFleet(2000), time.Now()
	w.View().NodesUp = 1
	w.resolved = now
	w.addresses["a"] = &address{last: &Node{state: broken, failed: now}, dial: dialRecord{ended: now, place: 1}}
	if !w.sweptSince(now) {
		t.Error("the sweep counts as unfinished")
	}
}

func TestLargeFleetTriesAFailedAddressOnceInAnOutage(t *testing.T) {
	w := inFleet(2000)
	w.View().NodesUp = 1
	for offset, want := range map[time.Duration]bool{-time.Second: true, time.Second: false} {
		if w.dialIsDue(&address{dial: dialRecord{ended: w.View().outage.began.Add(offset), place: 1}}) != want {
			t.Errorf("with the last dial %v after the outage began, due should be %v", offset, want)
		}
	}
}
