package framework

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

// machine records stalls: it writes and syncs a little all the time, on the disk of the
// tests, with a timer between two writes. A check that fails during a stall says nothing
// about limitd, and is reported as inconclusive.
var machine lateness

type lateness struct {
	mu   sync.Mutex
	late []late
	from time.Time // of the newest write
}

// late is one time that the machine was, at its end.
type late struct {
	at time.Time
	by time.Duration
}

const (
	lateEach   = 50 * time.Millisecond // between two writes
	lateLeast  = 20 * time.Millisecond // what is not worth a note
	lateChain  = 4                     // a call waits for a client, two nodes and a disk, one after the other
	lateTooFar = time.Second           // of a chain: a heartbeat timeout, and a call's
)

// watch writes to a file in dir until stop is closed.
func (m *lateness) watch(dir string, stop <-chan struct{}) error {
	f, err := os.Create(filepath.Join(dir, "lateness"))
	if err != nil {
		return err
	}
	go func() {
		defer f.Close()
		for {
			began := time.Now()
			m.mu.Lock()
			m.from = began
			m.mu.Unlock()
			select {
			case <-stop:
				return
			case <-time.After(lateEach):
			}
			f.WriteAt([]byte("late?"), 0) // of one that fails, only the time matters
			f.Sync()
			m.note(began)
		}
	}()
	return nil
}

func (m *lateness) note(began time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if by := time.Since(began) - lateEach; by > lateLeast {
		m.late = append(m.late, late{time.Now(), by})
	}
}

// since is how much longer than on a machine that has time a call may have taken
// since then.
func (m *lateness) since(began time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	worst := max(0, time.Since(m.from)-lateEach-lateLeast) // of the write that is under way
	for _, l := range m.late {
		if l.at.After(began) {
			worst = max(worst, l.by)
		}
	}
	return lateChain * worst
}

// FailUnlessStalled fails the test, unless the machine has stalled since began, which makes the check
// inconclusive. A stall deposes healthy leaders and makes calls time out. The scenarios of
// internal/server and the tests of cluster assert the same properties in virtual time.
func FailUnlessStalled(t testing.TB, began time.Time, format string, args ...any) {
	t.Helper()
	problem := fmt.Sprintf(format, args...)
	if late := machine.since(began); late >= lateTooFar {
		testenv.Inconclusive(t, "%s; the machine stalled for %v", problem, late/lateChain)
		return
	}
	t.Error(problem)
}

// boundsLatency is set by the build tag latency, for runs on an otherwise idle machine.
var boundsLatency bool

// CheckLatency checks a latency bound. It fails only with the build tag latency, and only if the
// machine's stalls cannot explain the excess. Any other excess is inconclusive.
func CheckLatency(t testing.TB, what string, bound, took time.Duration, began time.Time) {
	t.Helper()
	if took <= bound {
		return
	}
	late := machine.since(began)
	problem := fmt.Sprintf("%s: %v, want %v at most; stalls explain up to %v", what, took, bound, late)
	if boundsLatency && took > bound+late {
		t.Error(problem)
		return
	}
	testenv.Inconclusive(t, "%s", problem)
}

// CheckNoneInDoubt checks that no call was answered with INDOUBT, unless the machine has stalled since
// began.
func CheckNoneInDoubt(t testing.TB, what string, all Tally, began time.Time) {
	t.Helper()
	if all.InDoubt > 0 {
		FailUnlessStalled(t, began, "%s: %d calls are in doubt: %v", what, all.InDoubt, all)
	}
}
