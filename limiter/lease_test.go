package limiter

import (
	"testing"
	"time"

	"limitd/fsm"
)

func leaseCall(t testing.TB, most int64, id string) Call {
	return Call{Op: Lease, Key: []byte("k"), Limit: expr(t, "log:10/1h"), Cost: 1, ID: []byte(id), Body: &Body{Lease: LeaseTerms{Max: most}}}
}

func TestLeaseDenialsAndCounters(t *testing.T) {
	l := newFake().limiter(t, func(c *Config) { c.MaxIDs = 1 })
	ask(l, leaseCall(t, 7, "a"))
	ask(l, leaseCall(t, 7, "a"))
	if c := ask(l, leaseCall(t, 7, "b")); c.Status != IDsFull {
		t.Errorf("a second ID: %v", c.Status)
	}
	ask(l, leaseCall(t, 7, ""))
	ask(l, leaseCall(t, 7, ""))
	if s := l.Stats(); s.Leases != 2 || s.LeasedUnits != 10 || s.DeniedLocal != 1 {
		t.Errorf("want 2 leases of 10 units in all and a local denial: %+v", s)
	}
}

func TestLeaseNeedsTheFeatureLevel(t *testing.T) {
	leader := newCaller(t, nil)
	leader.c.version.Store(fsm.VersionCut)
	for _, u := range []caller{leader, leader.throughFollower()} {
		if c := u.pipeline(leaseCall(t, 7, ""))[0]; c.Status != NeedsUpgrade {
			t.Errorf("got %v", c.Status)
		}
	}
}

func TestLeaseIsResentToTheNextLeader(t *testing.T) {
	for _, committed := range []bool{false, true} {
		d := &dyingLeader{fakeCluster: newFake(), leaders: newFake().limiter(t, nil), committed: committed, successor: fsm.Applied}
		d.leading.Store(false)
		cfg := patientConfig()
		cfg.IDTTL = time.Hour
		l := New(cfg, d.f, d, d)
		defer l.Close()
		c := ask(l, leaseCall(t, 7, "a"))
		if rest := ask(d.leaders, leaseCall(t, 7, "")); c.Status != OK || c.N != 7 || c.Repeated != committed || c.Body.Lease.Valid <= 0 || rest.N != 3 {
			t.Errorf("committed %v: %v, %d units for %d ns, %d left", committed, c.Status, c.N, c.Body.Lease.Valid, rest.N)
		}
	}
}
