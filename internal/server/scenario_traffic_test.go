package server

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"limitd/jepsen/workload"
)

const (
	trafficUnits = 100_000
	trafficLimit = "gcra:1/1h,burst=100000" // nothing is refilled during a scenario

	// A call takes about 3 ms, so with a short pause one is usually in flight when a fault begins.
	busy    = time.Millisecond
	relaxed = 50 * time.Millisecond // for scenarios of many seconds
)

// traffic is a client for each of some nodes. All charge one key, and never repeat a call
// unless it has an ID.
type traffic struct {
	sc      *scenario
	key     string
	withIDs bool
	pause   atomic.Int64 // between two calls of a client
	ended   atomic.Bool
	clients sync.WaitGroup

	mu       sync.Mutex
	admitted int64
	failed   map[string]int // by the error's first word
	slowest  time.Duration  // of a call, including its repetitions
	gap      time.Duration  // the longest time without an admission
	last     time.Time      // of the newest admission
}

// startTraffic returns once calls are admitted.
func (sc *scenario) startTraffic(nodes ...*simNode) *traffic {
	sc.Helper()
	return (&traffic{sc: sc}).start(nodes)
}

// startTrafficWithIDs is startTraffic with clients that repeat a failed call under the same ID.
func (sc *scenario) startTrafficWithIDs(nodes ...*simNode) *traffic {
	sc.Helper()
	return (&traffic{sc: sc, withIDs: true}).start(nodes)
}

func (tr *traffic) start(nodes []*simNode) *traffic {
	tr.sc.Helper()
	tr.last, tr.failed = time.Now(), map[string]int{}
	tr.key = fmt.Sprint(nodes[0].ID, "-", tr.last.UnixNano())
	tr.pause.Store(int64(relaxed))
	for _, n := range nodes {
		tr.clients.Go(func() { tr.client(n) })
	}
	tr.sc.Cleanup(tr.stop)
	tr.flows()
	return tr
}

// hurry makes the clients busy for the next moments, in which a fault or a change is to begin.
// Keeping them busy throughout would only cost CPU time.
func (tr *traffic) hurry() {
	tr.pause.Store(int64(busy))
	time.Sleep(relaxed + 10*time.Millisecond)
	time.AfterFunc(150*time.Millisecond, func() { tr.pause.Store(int64(relaxed)) })
}

func (tr *traffic) client(n *simNode) {
	var conn net.Conn
	for serial := 0; !tr.ended.Load(); serial++ {
		time.Sleep(time.Duration(tr.pause.Load()))
		if conn == nil || closedByServer(conn) {
			var err error
			if conn, err = n.Dial(); err != nil {
				continue // the node is down, and nothing was sent
			}
			defer conn.Close()
		}
		command := []string{"RL.TAKE", tr.key, trafficLimit}
		if tr.withIDs {
			command = append(command, "ID", fmt.Sprint(n.ID, "-", serial))
		}
		tr.call(workload.NewSession(conn), command)
	}
}

// closedByServer is the check that client libraries make before they reuse a connection.
func closedByServer(conn net.Conn) bool {
	conn.SetReadDeadline(time.Now())
	_, err := conn.Read(make([]byte, 1))
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

func (tr *traffic) call(session workload.Session, command []string) {
	began := time.Now()
	for {
		_, _, err := session.Do(command...)
		tr.record(began, err)
		if err == nil || !tr.withIDs || time.Since(began) > 10*time.Second {
			return
		}
		time.Sleep(busy)
	}
}

func (tr *traffic) record(began time.Time, err error) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.slowest = max(tr.slowest, time.Since(began))
	if err != nil {
		tr.failed[errorCode(err)]++
		return
	}
	tr.admitted++
	tr.gap = max(tr.gap, time.Since(tr.last))
	tr.last = time.Now()
}

func errorCode(err error) string {
	code, _, _ := strings.Cut(fmt.Sprint(err), " ")
	return code
}

// flows waits until some more calls are admitted.
func (tr *traffic) flows() {
	tr.sc.Helper()
	admitted := func() int64 {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		return tr.admitted
	}
	want := admitted() + 10
	tr.sc.await("admissions", func() bool { return admitted() >= want })
}

func (tr *traffic) stop() {
	tr.ended.Store(true)
	tr.clients.Wait()
}

// end stops the clients once calls are admitted, and compares the key's count with their answers.
func (tr *traffic) end() {
	tr.sc.Helper()
	tr.flows()
	tr.stop()
	tr.sc.Logf("%d admitted, failed %v, slowest call %v, longest gap %v", tr.admitted, tr.failed, tr.slowest, tr.gap)
	most := tr.admitted
	if !tr.withIDs {
		most += int64(tr.failed["INDOUBT"])
	}
	leader, _ := tr.sc.roles()
	if used := leader.used(tr.key); used < tr.admitted || used > most {
		tr.sc.Errorf("%d units are used, want %d to %d", used, tr.admitted, most)
	}
}

// endUndisturbed is end for clients whose calls must all have been admitted, sooner than Raft
// could have elected a leader.
func (tr *traffic) endUndisturbed() {
	tr.sc.Helper()
	tr.end()
	if len(tr.failed) > 0 {
		tr.sc.Errorf("calls failed: %v", tr.failed)
	}
	tr.sc.expectWithin("the slowest call", tr.slowest, beforeElection)
	tr.sc.expectWithin("the longest time without an admission", tr.gap, beforeElection)
}

// beforeElection is less than the heartbeat timeout, after which Raft itself begins an election.
const beforeElection = 900 * time.Millisecond

// used returns the units that were charged to a key under trafficLimit.
func (n *simNode) used(key string) int64 {
	n.sc.Helper()
	const remaining = 2 // the index in the reply
	return trafficUnits - n.must("RL.TAKE", key, trafficLimit, "COST", "0").([]any)[remaining].(int64)
}
