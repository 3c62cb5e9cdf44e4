package ledger

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"limitd/jepsen/sim"
	"limitd/jepsen/workload"
)

// The checks that a Failure can name. The first six are the manual's invariants.
const (
	Conservation = "Conservation"
	OneRow       = "One row"
	Periods      = "Periods"
	WhoPaid      = "Who paid"
	FullMemory   = "Full memory"
	Retention    = "Retention"
	Refund       = "Refund"
	Events       = "Events"
	Replies      = "Replies" // any other reply that the manual does not allow
)

// Config describes a run.
type Config struct {
	Seed    uint64
	Steps   int
	Dir     string // for the nodes' files
	History int    // commands that a Failure shows
}

// Failure is the first difference between the cluster and the model.
type Failure struct {
	Seed     uint64
	Step     int
	Check    string
	Detail   string
	Policies string
	History  []string
}

func (f *Failure) Error() string {
	return fmt.Sprintf("seed %d, step %d: %s: %s\n%s%s", f.Seed, f.Step, f.Check, f.Detail, f.Policies, strings.Join(f.History, "\n"))
}

type accountKey struct{ terms, key string }

type run struct {
	Config
	rng      *rand.Rand // for the steps
	route    *rand.Rand // for the nodes, so that a retry does not change the steps
	cluster  *sim.Cluster
	sessions []workload.Session

	now         time.Time
	doc         document
	versions    []document // version n is at n-1
	callers     []caller
	accounts    map[accountKey]*account
	calls       []*call
	holds       []*hold
	adjustments []adjustment
	rolledOut   map[string]bool
	expired     map[string]time.Time     // by the name of the terms: expiredUntil at the last edit
	purged      map[accountKey]time.Time // the end of the last purged period; without a key, by purges of all callers
	lastKeep    map[string]time.Duration // likewise: the last keep before that edit
	serial      int
	full        bool

	step      int
	planned   []func(*run) // the next steps, of a sequence that chance would seldom make
	refunding bool         // the step is a refund
	dropped   []*total     // since the last audit
	expected  []event      // likewise
	anyEvents bool         // the step has left counters unknown
	lastEvent int64
	history   []string
	covered   map[string]int
	failure   *Failure
}

// Run runs a seed, and counts the kinds of step and outcome that it covered. It must be called in a
// bubble of testing/synctest. A violation is a *Failure.
func Run(cfg Config) (covered map[string]int, err error) {
	r := &run{
		Config: cfg, rng: rand.New(rand.NewPCG(cfg.Seed, 1)), route: rand.New(rand.NewPCG(cfg.Seed, 2)),
		accounts: map[accountKey]*account{}, expired: map[string]time.Time{}, lastKeep: map[string]time.Duration{},
		purged:    map[accountKey]time.Time{},
		rolledOut: map[string]bool{}, covered: map[string]int{},
	}
	start := time.Date(2027, time.January, 1, 9, 10, 0, 0, time.UTC).AddDate(0, 0, r.rng.IntN(400))
	r.cluster, err = sim.StartCluster(sim.ClusterConfig{Seed: cfg.Seed, Dir: cfg.Dir, Date: start, MaxMemory: maxMemory, MaxHold: 365 * oneDay})
	if err != nil {
		return nil, fmt.Errorf("seed %d: %w", cfg.Seed, err)
	}
	defer r.cluster.Close()
	for _, conn := range r.cluster.Conns() {
		r.sessions = append(r.sessions, workload.NewSession(conn))
	}
	r.tick()
	for _, name := range []string{"a", "b", "c"} {
		r.callers = append(r.callers, caller{name, r.pickPlan(), pickDate(r.rng)})
	}
	r.apply(newDocument(r.rng, cfg.Seed))
	billing := newBillingSystem(cfg.Seed, start)
	for r.step < cfg.Steps && r.failure == nil {
		r.step++
		r.refunding, r.anyEvents = false, false
		r.tick()
		for logged := len(r.history); len(r.history) == logged; { // some steps find nothing to do
			r.pickStep()(r)
		}
		r.tick()
		r.audit()
		billing.export(r)
	}
	if r.failure != nil {
		return r.covered, r.failure
	}
	return r.covered, nil
}

var steps = []struct {
	weight int
	run    func(*run)
}{
	{100, (*run).check}, {14, (*run).repeat}, {30, (*run).settle}, {26, (*run).refund},
	{10, (*run).changeCaller}, {16, (*run).grant}, {5, (*run).regrant}, {3, (*run).revoke},
	{10, (*run).override}, {8, (*run).adjust}, {2, (*run).purge}, {5, (*run).reset}, {2, (*run).flush},
	{12, (*run).edit}, {3, (*run).rollback}, {1, (*run).removeKeep},
	{26, (*run).idle}, {1, (*run).transfer}, {3, (*run).planFullMemory},
}

func (r *run) pickStep() func(*run) {
	if len(r.planned) > 0 {
		next := r.planned[0]
		r.planned = r.planned[1:]
		return next
	}
	if r.full && r.chance(25) {
		return (*run).freeMemory
	}
	sum := 0
	for _, s := range steps {
		sum += s.weight
	}
	n, i := r.rng.IntN(sum), 0
	for ; n >= steps[i].weight; i++ {
		n -= steps[i].weight
	}
	return steps[i].run
}

func (r *run) chance(oneIn int) bool { return r.rng.IntN(oneIn) == 0 }

func (r *run) newName(prefix string) string {
	r.serial++
	return fmt.Sprint(prefix, r.serial)
}

func (r *run) cover(what string) { r.covered[what]++ }

func (r *run) coverIf(reached bool, what string) {
	if reached {
		r.cover(what)
	}
}

// fail records the first failure. The run ends after its step.
func (r *run) fail(check, format string, args ...any) {
	if r.failure == nil {
		r.failure = &Failure{
			Seed: r.Seed, Step: r.step, Check: check, Detail: fmt.Sprintf(format, args...),
			Policies: strings.TrimSuffix(r.doc.toml(), crowdPolicy),
			History:  slices.Clone(r.history[max(0, len(r.history)-r.History):]),
		}
	}
}

func (r *run) must(err error) {
	if err != nil {
		r.fail(Replies, "%v", err)
	}
}

func (r *run) log(format string, args ...any) {
	r.history = append(r.history, fmt.Sprintf("%4d %s ", r.step, r.now.Format(time.DateTime))+fmt.Sprintf(format, args...))
}

func (r *run) account(t terms, c caller) *account {
	key := accountKey{t.name, c.key()}
	if r.accounts[key] == nil {
		r.accounts[key] = &account{counters: map[period]*counter{}, chosen: map[period]window{}}
	}
	return r.accounts[key]
}

// The model knows cluster time only to within a step. It therefore lets no step begin this close to a
// moment at which something ends.
const (
	marginBefore = 8 * time.Second
	marginAfter  = 2 * time.Second
)

// tick lets the nodes catch up and the buckets refill, and brings the model to the present.
func (r *run) tick() {
	time.Sleep(20 * time.Millisecond)
	r.must(r.cluster.Settle())
	for r.now = r.cluster.Now(); r.failure == nil && r.nearDeadline(r.now); r.now = r.cluster.Now() {
		r.advance(marginBefore + marginAfter)
	}
	r.expire()
}

// expire drops what has ended from the books.
func (r *run) expire() {
	for _, a := range r.accounts {
		dropped := a.expire(r.now)
		r.coverIf(len(dropped) > 0, "total past its keep")
		r.dropped = append(r.dropped, dropped...)
	}
	r.calls = slices.DeleteFunc(r.calls, func(c *call) bool { return r.now.After(c.expires.Add(time.Hour)) })
}

func (r *run) nearDeadline(at time.Time) bool {
	deadlines := []time.Time{at.Round(time.Hour)} // all periods and totals end on the hour
	for _, c := range r.calls {
		deadlines = append(deadlines, c.expires)
	}
	for _, h := range r.holds {
		deadlines = append(deadlines, h.expires, h.due())
	}
	for _, a := range r.accounts {
		for _, g := range a.grants {
			deadlines = append(deadlines, g.expires)
		}
		if a.override != nil {
			deadlines = append(deadlines, a.override.expires)
		}
	}
	return slices.ContainsFunc(deadlines, window{at.Add(-marginAfter), at.Add(marginBefore)}.has)
}

// idle moves the clocks by seconds to more than a year, or to just before or after a period's end.
func (r *run) idle() {
	d := pick(r.rng, 10*time.Second, 40*time.Second, 125*time.Second, 3*time.Hour, oneDay, oneDay, 5*oneDay, 12*oneDay, 33*oneDay)
	switch t, c := pick(r.rng, r.doc.rules...).terms, pick(r.rng, r.callers...); r.rng.IntN(16) {
	case 0:
		d = pick[time.Duration](r.rng, 70, 110, 390) * oneDay
	case 1, 2, 3:
		end := r.account(t, c).window(pick(r.rng, t.periods...), t.cycleOf(c), r.now).end
		d = min(end.Sub(r.now)+pick(r.rng, -20*time.Second, 3*time.Second), 390*oneDay)
	}
	r.leap(max(d, 10*time.Second))
}

func (r *run) leap(d time.Duration) {
	r.log("idle for %s", d.Round(time.Second))
	r.advance(d)
	r.tick()
}

func (r *run) transfer() {
	before := r.cluster.Leader()
	r.log("transfer the leadership")
	r.must(r.cluster.Transfer())
	r.coverIf(r.cluster.Leader() != before, "new leader")
}

// reply is a RESP2 reply. Its methods return zero values for a reply of another shape.
type reply struct {
	value any
	err   error
}

func (p reply) list() (all []reply) {
	items, _ := p.value.([]any)
	for _, item := range items {
		all = append(all, reply{value: item})
	}
	return all
}

func (p reply) at(i int) reply {
	items, _ := p.value.([]any)
	if i >= len(items) {
		return reply{}
	}
	return reply{value: items[i]}
}

func (p reply) field(name string) reply {
	items, _ := p.value.([]any)
	for i := 0; i+1 < len(items); i += 2 {
		if items[i] == name {
			return reply{value: items[i+1]}
		}
	}
	return reply{}
}

func (p reply) int() int64 {
	n, _ := p.value.(int64)
	return n
}

func (p reply) String() string {
	if p.err != nil {
		return "-" + p.err.Error()
	}
	return fmt.Sprint(p.value)
}

func (p reply) failed(prefix string) bool {
	return p.err != nil && strings.HasPrefix(p.err.Error(), prefix)
}

// send sends a command to a node.
func (r *run) send(node int, args ...string) reply {
	value, _, err := r.sessions[node].Do(args...)
	return reply{value, err}
}

// do sends a step's command to a random node, and adds it to the history.
func (r *run) do(format string, args ...any) reply {
	command, node := fmt.Sprintf(format, args...), r.route.IntN(len(r.sessions))
	r.coverIf(node == r.cluster.Leader(), "through the leader")
	r.coverIf(node != r.cluster.Leader(), "through a follower")
	p := r.send(node, strings.Fields(command)...)
	r.log("%s -> %.150s", command, p)
	return p
}

// read sends a command that must succeed and changes nothing.
func (r *run) read(format string, args ...any) reply {
	return r.readFrom(r.route.IntN(len(r.sessions)), fmt.Sprintf(format, args...))
}

func (r *run) readFrom(node int, command string) reply {
	p := r.send(node, strings.Fields(command)...)
	if p.err != nil {
		r.fail(Replies, "%s: %s", command, p)
	}
	return p
}

func (r *run) expectInt(check string, p reply, want int64) {
	if p.value != want {
		r.fail(check, "the reply is %s, want %d", p, want)
	}
}

func (r *run) expectError(check string, p reply, why string) {
	if !p.failed("ERR") {
		r.fail(check, "the reply is %s, want an error because %s", p, why)
	}
}
