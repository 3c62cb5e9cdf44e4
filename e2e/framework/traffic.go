package framework

import (
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"limitd/internal/testutil/loadgen"
	"limitd/internal/testutil/timing"
)

// Traffic is a set of clients that call several keys through several nodes, with a [Tally] for each
// key. Unlike those of a [Load], they pause between calls.
type Traffic struct {
	t     testing.TB
	Began time.Time
	Stop  func() // stops the clients

	mu         sync.Mutex
	limits     map[string]int64
	tallies    map[string]*Tally // by key
	all        Tally
	admitted   time.Time     // the newest admission
	LongestGap time.Duration // the longest time without an admission; read it after Check
	gaps       []timing.Span // the notable times without one
}

// Pace is a client's pause between calls. It leaves the nodes time for the work that is being tested.
const Pace = 2 * time.Millisecond

// KeyPicker chooses the next key to call, and its limit.
type KeyPicker func(*rand.Rand) (key string, limit int64)

// TwoKeys is a [KeyPicker]. One key soon reaches its limit, which exposes excess admissions. The other
// never does, so its remaining units expose lost admissions.
func TwoKeys(r *rand.Rand) (string, int64) {
	if r.IntN(2) == 0 {
		return "tight", 40
	}
	return "wide", 1_000_000
}

// StartTraffic starts perNode clients for each node, and returns after the first denial. Some of the
// nodes may be stopped.
func StartTraffic(t testing.TB, perNode int, next KeyPicker, nodes ...*Node) *Traffic {
	t.Helper()
	tr := &Traffic{t: t, Began: time.Now(), limits: map[string]int64{}, tallies: map[string]*Tally{}, admitted: time.Now()}
	var clients loadgen.Group
	tr.Stop = clients.Stop
	t.Cleanup(tr.Stop)
	for i, nd := range nodes {
		for j := range perNode {
			c, rng := Dial(t, nd.Addr), rand.New(rand.NewPCG(uint64(i), uint64(j)))
			clients.Loop(Pace, func(int) {
				key, limit := next(rng)
				var one Tally
				one.Call(c, key, limit)
				tr.Record(key, limit, one)
				if one.Refused["no connection"] > 0 {
					time.Sleep(9 * Pace) // nobody listens there
				}
			})
		}
	}
	Eventually(t, 20*time.Second, "a limit that is reached, before anything happens", func() bool { return tr.Sum().Denied > 0 })
	return tr
}

// Record adds outcomes to the tally of a key.
func (tr *Traffic) Record(key string, limit int64, one Tally) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.tallies[key] == nil {
		tr.tallies[key], tr.limits[key] = &Tally{}, limit
	}
	tr.tallies[key].Add(one)
	tr.all.Add(one)
	if one.Allowed > 0 {
		tr.endGap()
	}
}

// endGap ends a time without an admission.
func (tr *Traffic) endGap() {
	gap := timing.Since(tr.admitted)
	tr.admitted = gap.Began.Add(gap.Took)
	tr.LongestGap = max(tr.LongestGap, gap.Took)
	if gap.Took > notable {
		tr.gaps = append(tr.gaps, gap)
	}
}

// Sum returns the outcomes of all calls so far.
func (tr *Traffic) Sum() Tally {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	all := tr.all
	all.Refused = maps.Clone(all.Refused)
	return all
}

// AwaitAdmissions waits for over 30 further admissions. A failure's message names the test's step with
// when.
func (tr *Traffic) AwaitAdmissions(when string) {
	tr.t.Helper()
	before := tr.Sum().Allowed
	Eventually(tr.t, 20*time.Second, "admissions "+when, func() bool { return tr.Sum().Allowed > before+30 })
}

// Check stops the traffic, checks that there was no unexpected error, and calls [Traffic.CheckCounts].
func (tr *Traffic) Check(asked *Node) {
	tr.t.Helper()
	tr.Stop()
	all := tr.Sum()
	tr.endGap()
	tr.t.Logf("%d keys: %v; longest time without an admission %v", len(tr.tallies), all, tr.LongestGap.Round(time.Millisecond))
	if len(all.Unexpected) > 0 {
		tr.t.Errorf("calls were answered otherwise: %q", all.Unexpected[:min(len(all.Unexpected), 5)])
	}
	tr.CheckCounts(asked)
}

// ExhaustedKeys returns the number of keys that have reached their limit, if calls with an unknown
// outcome count as charged.
func (tr *Traffic) ExhaustedKeys() (keys int) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for key, one := range tr.tallies {
		if one.Allowed+one.InDoubt+one.Broken >= tr.limits[key] {
			keys++
		}
	}
	return keys
}

// CheckCounts runs [CheckCount] for each key against a node. The traffic must have stopped.
func (tr *Traffic) CheckCounts(asked *Node) {
	tr.t.Helper()
	for key, one := range tr.tallies {
		CheckCount(tr.t, asked.Client, key, tr.limits[key], *one)
	}
}
