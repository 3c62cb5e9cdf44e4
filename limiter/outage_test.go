package limiter

import (
	"testing"
	"testing/synctest"
	"time"

	"limitd/fsm"
	"limitd/internal/policy"
)

// leaderless is a node that has had no leader for a while.
type leaderless struct {
	*fakeCluster
	since time.Duration
}

func (n leaderless) Leaderless() time.Duration { return n.since }

func TestCallsWaitOnlyWhileALeaderIsLikely(t *testing.T) {
	const wait = 200 * time.Millisecond
	for name, tc := range map[string]struct {
		since, timeout time.Duration
		attempt        *Attempt
		took           time.Duration
		want           Status
	}{
		"an election":           {2 * time.Second, time.Second, nil, wait, ClusterDown},
		"an outage":             {3 * time.Second, time.Second, nil, 0, ClusterDown},
		"a long timeout":        {3 * time.Second, 5 * time.Second, nil, wait, ClusterDown},
		"the proxy's last copy": {time.Second, time.Second, &Attempt{Number: 1, Last: true}, 0, ClusterDown},
		"its last resend":       {time.Second, time.Second, &Attempt{Number: 1, Last: true, Again: true}, 0, InDoubt},
		"little time left":      {0, time.Second, &Attempt{Number: 1, Last: true, Timeout: wait / 4}, wait / 4, ClusterDown},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := leaderless{newFake(), tc.since}
				n.version.Store(fsm.ReadsEntry)
				ask(n.limiter(t, nil), degradable("open"))
				n.leading.Store(false)
				n.touch.Store(false)
				n.await = func(d time.Duration) bool { time.Sleep(d); return false }
				cfg := DefaultConfig()
				cfg.RequestTimeout = tc.timeout
				l := New(cfg, n.f, n, n)
				defer l.Close()

				calls, began := []Call{{Op: Flush}, checkCall(1, "u=ann")}, time.Now()
				l.Do(&Chunk{Calls: calls, Attempt: tc.attempt})
				if took := time.Since(began); took != tc.took || calls[0].Status != tc.want {
					t.Errorf("%s after %v, want %s after %v", calls[0].Status.Code(), took, tc.want.Code(), tc.took)
				}
				if calls[1].Status != OK || calls[1].Body.Check.Reason != policy.Degraded {
					t.Errorf("on_error was not applied: %s", calls[1].Status.Code())
				}
			})
		})
	}
}
