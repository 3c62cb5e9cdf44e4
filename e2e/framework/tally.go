package framework

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"limitd/internal/testutil/loadgen"
	"limitd/internal/testutil/timing"
)

// Tally counts calls by outcome.
type Tally struct {
	Allowed, Denied int64
	Refused         map[string]int64 // certainly not charged, by code
	InDoubt         int64            // -INDOUBT
	Broken          int64            // the connection broke after the call was sent, so the outcome is unknown
	Unexpected      []string         // all other errors
	Slowest         time.Duration

	slow, inDoubt, refused []timing.Span // the times of those calls
}

// maxRefused bounds the times of refusals in a tally. A load without a quorum gets very many.
const maxRefused = 1000

// Add adds the counts of b.
func (a *Tally) Add(b Tally) {
	a.Allowed += b.Allowed
	a.Denied += b.Denied
	a.InDoubt += b.InDoubt
	a.Broken += b.Broken
	a.Unexpected = append(a.Unexpected, b.Unexpected...)
	a.Slowest = max(a.Slowest, b.Slowest)
	a.slow = append(a.slow, b.slow...)
	a.inDoubt = append(a.inDoubt, b.inDoubt...)
	if len(a.refused) < maxRefused {
		a.refused = append(a.refused, b.refused...)
	}
	for code, n := range b.Refused {
		a.AddRefused(code, n)
	}
}

// AddRefused counts n calls that were refused with an error code.
func (a *Tally) AddRefused(code string, n int64) {
	if a.Refused == nil {
		a.Refused = map[string]int64{}
	}
	a.Refused[code] += n
}

// String lists the counts.
func (a Tally) String() string {
	return fmt.Sprintf("allowed %d, denied %d, not charged %v, in doubt %d, broken %d, slowest %v, strange %q",
		a.Allowed, a.Denied, a.Refused, a.InDoubt, a.Broken, a.Slowest, a.Unexpected)
}

// Call charges one unit of a key's limit and counts the outcome. It reports whether the call was
// decided.
func (a *Tally) Call(c Client, key string, limit int64) (answered bool) {
	began := time.Now()
	r, err := c.Throttle(key, limit-1, 1, 3600, 1) // one unit per hour: nothing comes back during a test
	call := timing.Since(began)
	a.Slowest = max(a.Slowest, call.Took)
	if call.Took > notable {
		a.slow = append(a.slow, call)
	}
	switch {
	case err == nil && r[0] == 0:
		a.Allowed++
	case err == nil:
		a.Denied++
	case ErrorCode(err) == "INDOUBT":
		a.InDoubt++
		a.inDoubt = append(a.inDoubt, call)
	case NotCharged(err):
		a.AddRefused(ErrorCode(err), 1)
		a.refused = append(a.refused, call)
	case NeverConnected(err):
		a.AddRefused("no connection", 1)
	case ErrorCode(err) == "":
		a.Broken++
	default:
		a.Unexpected = append(a.Unexpected, err.Error())
	}
	return err == nil
}

// NeverConnected reports whether err is a failure to connect, so that the call was not sent.
func NeverConnected(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// Load is a set of clients that call one key as fast as they can, each on its own connection.
type Load struct {
	clients loadgen.Group
	mu      sync.Mutex
	total   map[string]*Tally // by the address called
}

// StartLoad starts perNode clients for each address.
func StartLoad(t testing.TB, key string, limit int64, perNode int, addresses ...string) *Load {
	l := &Load{total: map[string]*Tally{}}
	for _, address := range addresses {
		l.total[address] = &Tally{}
	}
	for _, address := range addresses {
		for range perNode {
			c := Dial(t, address)
			l.clients.Loop(0, func(int) {
				var one Tally
				ok := one.Call(c, key, limit)
				l.mu.Lock()
				l.total[address].Add(one)
				l.mu.Unlock()
				if !ok && one.Refused["no connection"] > 0 {
					time.Sleep(5 * time.Millisecond) // nobody listens there: do not spin
				}
			})
		}
	}
	return l
}

// Decisions returns the number of calls that have been allowed or denied so far.
func (l *Load) Decisions() int64 {
	all := l.Sum()
	return all.Allowed + all.Denied
}

// Sum returns the outcomes of all calls so far.
func (l *Load) Sum() Tally {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all Tally
	for _, one := range l.total {
		all.Add(*one)
	}
	return all
}

// Stop stops the clients and returns their tallies by address.
func (l *Load) Stop() map[string]*Tally {
	l.clients.Stop()
	return l.total
}

// CheckCount checks that the limit was not exceeded, and that the key's remaining units match the
// tally. A call with an unknown outcome may or may not have been charged.
func CheckCount(t testing.TB, c Client, key string, limit int64, all Tally) {
	t.Helper()
	if all.Allowed > limit {
		t.Errorf("%d calls were allowed under a limit of %d", all.Allowed, limit)
	}
	left := c.MustThrottle(key, limit-1, 1, 3600, 0)[2]
	most := limit - all.Allowed
	least := max(0, most-all.InDoubt-all.Broken)
	if left > most || left < least {
		t.Errorf("%d left, want %d to %d (limit %d; %v)", left, least, most, limit, all)
	}
}
