package limiter

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"limitd/fsm"
	"limitd/internal/policy"
)

// world is a leader and non-voters whose replicas, links and clock move by hand.
type world struct {
	t     *testing.T
	clock atomic.Int64
	mu    sync.Mutex
	log   [][]byte
	nodes []*region // the first leads
}

type region struct {
	*Limiter
	w           *world
	f           *fsm.FSM
	leads       bool
	starting    atomic.Bool
	cut, silent atomic.Bool // it cannot send; it gets no replies
}

func newWorld(t *testing.T, remotes int, document string) *world {
	w := &world{t: t}
	w.clock.Store(time.Date(2027, 3, 1, 23, 59, 0, 0, time.UTC).UnixNano())
	for i := range 1 + remotes {
		n, cfg := &region{w: w, f: fsm.New(nil), leads: i == 0}, DefaultConfig()
		cfg.Node = fmt.Sprint("n", i)
		n.Limiter = New(cfg, n.f, n, n)
		w.nodes = append(w.nodes, n)
		t.Cleanup(n.Close)
	}
	w.apply(document)
	w.settle()
	return w
}

func (n *region) Leading() bool                  { return n.leads }
func (n *region) NonVoter() bool                 { return !n.leads }
func (n *region) Starting() bool                 { return n.starting.Load() }
func (n *region) CutOff() bool                   { return n.cut.Load() }
func (n *region) Touch() (int64, bool)           { return n.w.clock.Load(), true }
func (n *region) AwaitLeader(time.Duration) bool { return !n.cut.Load() }
func (n *region) EntryVersion() uint8            { return fsm.ReadsEntry }
func (n *region) Abort()                         {}

func (n *region) Begin() (fsm.Turn, error) {
	return fsm.Turn{Base: n.f.State().Last, At: n.w.clock.Load(), Version: fsm.ReadsEntry}, nil
}

func (n *region) Commit(entry []byte) (uint64, fsm.Outcome) {
	n.w.mu.Lock()
	n.w.log = append(n.w.log, entry)
	n.w.mu.Unlock()
	n.replicate()
	return n.f.Applied(), fsm.Applied
}

func (n *region) replicate() {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	for i := n.f.Applied(); i < uint64(len(n.w.log)); i++ {
		n.f.Apply(&raft.Log{Index: i + 1, Data: n.w.log[i]})
	}
}

func (n *region) Forward(payload []byte, timeout time.Duration) ([]byte, fsm.Outcome) {
	if n.cut.Load() {
		return nil, fsm.Refused
	}
	replies := make(chan []byte, 1)
	n.w.nodes[0].Serve(bytes.Clone(payload), timeout, func(b []byte) { replies <- bytes.Clone(b) })
	reply := <-replies
	if n.silent.Load() {
		return nil, fsm.Unknown
	}
	return reply, fsm.Applied
}

func (w *world) apply(document string) {
	c := ask(w.nodes[0].Limiter, setCall(document))
	if c.Status != OK {
		w.t.Fatal(c.ErrorText())
	}
}

// settle heals all links, and waits until every report is confirmed.
func (w *world) settle() {
	for _, n := range w.nodes {
		n.cut.Store(false)
		n.silent.Store(false)
	}
	time.Sleep(2 * time.Second)
	for _, n := range w.nodes {
		n.replicate()
		ask(n.Limiter, checkCall(0, "u=nobody")) // compiles the document
		if left := n.Stats().Regional; left.UnconfirmedUnits != 0 || left.UnconfirmedAge != 0 {
			w.t.Fatalf("%s: %+v", n.cfg.Node, left)
		}
	}
}

// check returns how a node has answered: local, leader, denied or an error's code.
func (n *region) check(cost int64, attrs, id string) string {
	call, before := checkCall(cost, attrs), n.Stats().Regional.Admitted
	call.ID = []byte(id)
	call = ask(n.Limiter, call)
	switch {
	case call.Status != OK:
		return call.Status.Code()
	case !call.Verdict.Allowed:
		return "denied"
	case n.Stats().Regional.Admitted > before:
		return "local"
	}
	return "leader"
}

func (n *region) want(t *testing.T, cost int64, attrs, id string, answers ...string) {
	t.Helper()
	for i, want := range answers {
		got := n.check(cost, attrs, id)
		if got != want {
			t.Fatalf("call %d of %s at cost %d: %s, want %s; %+v", i+1, attrs, cost, got, want, n.Stats().Regional)
		}
	}
}

// used sums the leader's usage of a period, or of the present if that is "".
func (w *world) used(period string) (units int64) {
	leader := w.nodes[0]
	for cursor := uint64(0); ; {
		rows, next, err := leader.Usage(leader.docs.Current().Policies["p"], UsageQuery{Rule: "r", Period: period, Cursor: cursor, Count: 100})
		if err != nil {
			w.t.Fatal(err)
		}
		for _, row := range rows {
			units += row.Used
		}
		if cursor = next; cursor == 0 {
			return units
		}
	}
}

func regionalPolicy(rule string) string {
	return `policy.p = {regional = "25%", refunds = true, rule = [{name = "r", by = "u", ` + rule + `}]}`
}

const regionalQuota = `limits = "fixed:12/day", keep = "9d"`

func TestRegionalShareAndMargin(t *testing.T) {
	for _, limit := range []string{"12/1d", "token:1/1h,burst=12", "fixed:12/day", "fixed:12/1h", "sliding:12/1h", "log:12/1h"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1, regionalPolicy(fmt.Sprintf("limits = %q", limit)))
			n := w.nodes[1]
			n.want(t, 4, "u=large", "", "leader")
			n.want(t, 1, "u=a", "", "local", "local", "local", "leader")
			w.settle()
			n.want(t, 2, "u=a", "", "local", "leader")
			w.settle()
			n.want(t, 1, "u=a", "", "local", "leader", "leader", "leader", "denied")
		})
	}
}

func TestOnlyTheLeaderDecidesSomeRules(t *testing.T) {
	for _, rule := range []string{
		`limits = "leaky:99/1s,queue=99"`, `limits = "99/1h", charge = "force"`, `limits = "99/1h", charge = "always"`, `limits = "99/1h", block = "1h"`,
		`limits = "99/1h", gaps = ["1ms"]`, `limits = "99/1h", budget = "b"`, `limits = "3/1h"`,
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1, regionalPolicy(rule))
			w.nodes[1].want(t, 1, "u=a", "", "leader")
			if len(w.nodes[0].docs.Current().Warnings) == 0 {
				t.Errorf("no warning for %s", rule)
			}
		})
	}
}

func TestANonVoterStopsAdmittingWhileAReportIsOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, regionalPolicy(regionalQuota))
		n := w.nodes[1]
		n.cut.Store(true)
		n.want(t, 2, "u=a", "", "local")
		time.Sleep(time.Second)
		n.want(t, 1, "u=b", "", "clusterdown")
		w.clock.Add(int64(time.Hour))
		w.settle()
		if w.used("2027-03-01") != 2 || w.used("") != 0 {
			t.Errorf("the day that has ended has %d units, and the next %d", w.used("2027-03-01"), w.used(""))
		}
	})
}

func TestAStartingNonVoterDoesNotDegrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newWorld(t, 1, `policy.p = {on_error = "open", rule = [{name = "r", by = "u", limits = "9/1h"}]}`).nodes[1]
		n.cut.Store(true)
		n.starting.Store(true)
		n.want(t, 1, "u=a", "", "clusterdown")
		n.starting.Store(false)
		if ask(n.Limiter, checkCall(1, "u=a")).Body.Check.Reason != policy.Degraded {
			t.Error("on_error has not answered")
		}
	})
}

func TestARegionalCallIsChargedOnceUnderItsID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 2, regionalPolicy(regionalQuota))
		w.nodes[1].want(t, 1, "u=a", "x", "local", "leader")
		w.nodes[2].want(t, 1, "u=a", "x", "local")
		w.nodes[1].want(t, 1, "u=a", "y", "local")
		w.nodes[2].want(t, 2, "u=b", "y", "local") // another call under that ID
		w.settle()
		w.nodes[2].want(t, 1, "u=a", "x", "leader")
		if got := w.used("2027-03-01"); got != 4 {
			t.Errorf("%d units were billed", got)
		}
	})
}

func TestAStoppingNonVoterReportsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 0, regionalPolicy(regionalQuota))
		n := &region{w: w, f: fsm.New(nil)}
		n.replicate()
		n.Limiter = New(DefaultConfig(), n.f, n, n)
		n.check(0, "u=nobody", "")
		synctest.Wait()
		n.cut.Store(true)
		for i := range 5000 { // several requests
			n.want(t, 1, fmt.Sprint("u=", i), "", "local")
		}
		time.AfterFunc(3*time.Second, func() { n.cut.Store(false) })
		n.Close()
		if got := w.used("2027-03-01"); got != 5000 {
			t.Errorf("%d units were billed", got)
		}
	})
}

// Replicas lag, links fail in both ways, and a day ends.
func TestRegionsStayWithinTheBoundAndBillExactly(t *testing.T) {
	const limit, share, remotes = 40, 10, 2
	var local, over int
	for seed := range uint64(40) {
		synctest.Test(t, func(t *testing.T) {
			w, rnd := newWorld(t, remotes, regionalPolicy(`limits = "fixed:40/day", keep = "9d"`)), rand.New(rand.NewPCG(seed, 41))
			admitted := map[string]int64{}
			for step := range 400 {
				n := w.nodes[rnd.IntN(len(w.nodes))]
				switch rnd.IntN(12) {
				case 0:
					n.replicate()
				case 1:
					n.cut.Store(!n.leads && rnd.IntN(3) == 0)
				case 2:
					n.silent.Store(true)
					time.Sleep(20 * time.Millisecond)
					n.silent.Store(false)
				case 3:
					w.clock.Add(int64(4 * time.Second))
				default:
					cost := 1 + rnd.Int64N(3)
					answer := n.check(cost, "u=a", []string{"", fmt.Sprint(step)}[rnd.IntN(2)])
					if slices.Contains([]string{"local", "leader"}, answer) {
						admitted[time.Unix(0, w.clock.Load()).UTC().Format(time.DateOnly)] += cost
					}
					local += int(oneIf(answer == "local"))
				}
			}
			w.settle()
			for day, units := range admitted {
				over += int(oneIf(units > limit))
				if units > limit+remotes*share || w.used(day) != units {
					t.Errorf("seed %d, %s: %d units were admitted and %d billed", seed, day, units, w.used(day))
				}
			}
		})
	}
	if local == 0 || over == 0 {
		t.Errorf("%d calls were admitted locally, and %d days exceeded the limit", local, over)
	}
}
