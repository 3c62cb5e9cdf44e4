package sim

import (
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"limitd/cluster"
	"limitd/jepsen/regional"
	"limitd/trace"
)

// regions is the world as package regional sees it.
type regions struct {
	w    *world
	load *regional.Workload

	mu   sync.Mutex
	rows []trace.Row
}

// runRegional runs the workload of package regional: under its own faults, and then for
// cfg.Length under the simulation's. A day ends in the first seconds.
func runRegional(cfg Config) Result {
	w := newWorld(cfg)
	time.Sleep(24*time.Hour - 7*time.Second)
	begun := time.Now()
	g := &regions{w: w}
	g.load = &regional.Workload{Seed: cfg.Seed, Cluster: g, Date: time.Now, Now: func() int64 { return time.Now().UnixNano() }}
	g.load.Note = func(fault string) func() {
		w.log("fault: %s", fault)
		w.count("regional fault "+fault, 1)
		return func() {}
	}
	w.oracle, w.regions = nil, g
	g.load.Heartbeat, w.limits.MaxReportAge = w.settings.Heartbeat, w.settings.Heartbeat
	w.faults = slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return f.name == "clock" }) // it would move the totals' day
	if err := os.MkdirAll(w.dir, 0o700); err != nil {
		return Result{Violations: []string{err.Error()}}
	}
	defer os.RemoveAll(w.dir)
	done := make(chan struct{})
	w.running.Go(func() { w.net.watch(done) })
	for _, m := range w.machines {
		m.wrong.Store(0)
		m.start()
	}
	err := g.load.Run(func() error {
		err := g.load.Harass(cfg.Regional, cfg.Length/2)
		w.torment(cfg.Length / 2)
		w.heal()
		return err
	})
	if err != nil {
		w.fail("%v", err)
	}
	w.over.Store(true)
	virtual := time.Since(begun)
	w.close()
	close(done)
	w.running.Wait()
	time.Sleep(2 * time.Minute)
	g.judge()
	return Result{Violations: w.violations, Counts: w.counts, Ends: w.ends, Diary: w.diary.String(), Virtual: virtual}
}

func (g *regions) judge() {
	e := regional.Join(g.load.History, g.rows)
	for name, n := range e.Figures() {
		g.w.count("regional "+name, int(n))
	}
	for _, c := range regional.Checkers {
		var r regional.Result
		c.Check(e, &r)
		if g.w.count("checked by "+c.Name, int(r.Checked)); len(r.Violations) > 0 {
			g.w.fail("%s: %s", c.Name, r.Violations[0])
		}
	}
}

func (g *regions) row(p *process, row trace.Row) {
	row.Node, row.Boot = p.m.member.ID, g.load.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.rows = append(g.rows, row)
}

// ended does nothing in a run of another workload.
func (g *regions) ended(p *process, signalled time.Time, killed bool) {
	if g != nil {
		g.load.Ended(p.m.member.ID, signalled.UnixNano(), killed)
	}
}

func (g *regions) machine(id string) *machine {
	return g.w.machines[slices.IndexFunc(g.w.machines, func(m *machine) bool { return m.member.ID == id })]
}

func (g *regions) path(from, to string) path {
	return path{g.machine(from).member.Peer, g.machine(to).member.Peer}
}

func (g *regions) Dial(node string) (net.Conn, error) {
	p := g.machine(node).up()
	if p == nil || p.frozen() {
		return nil, errGone
	}
	return p.dial(false), nil
}

func (g *regions) Leader() string {
	m := g.w.leader()
	if m == nil {
		return regional.Voters[0]
	}
	return m.member.ID
}

func (g *regions) Demote(node string) error {
	m := g.w.leader()
	if m == nil {
		return cluster.ErrNotNow
	}
	return m.up().node.Change(cluster.Change{Op: cluster.ChangeDemote, ID: node})
}

func (g *regions) Transfer() { g.w.transfer(g.machine(g.Leader()), "") }

func (g *regions) Kill(node string) error {
	g.w.kill(false, g.machine(node))
	return nil
}

func (g *regions) Stop(node string) error {
	p := g.machine(node).up()
	if p != nil {
		p.stop()
	}
	return nil
}

func (g *regions) Start(node string) error {
	g.machine(node).start()
	return nil
}

func (g *regions) Sever(a, b string) error {
	g.w.net.reset(g.path(a, b))
	return nil
}

// eachPath calls set for all paths, and says whether links names them.
func (g *regions) eachPath(links []regional.Link, set func(p path, l regional.Link, named bool)) error {
	g.w.net.change(func() {
		for _, a := range g.w.machines {
			for _, b := range g.w.machines {
				l := regional.Link{From: a.member.ID, To: b.member.ID}
				set(g.path(l.From, l.To), l, slices.Contains(links, l))
			}
		}
	})
	return nil
}

func (g *regions) Cut(links []regional.Link) error {
	return g.eachPath(links, func(p path, _ regional.Link, named bool) { g.w.net.cut(p, named) })
}

func (g *regions) Delay(links []regional.Link, by time.Duration) error {
	return g.eachPath(links, func(p path, l regional.Link, named bool) {
		delay := fastest
		for i, node := range regional.NonVoters {
			if l.From == node || l.To == node {
				delay = time.Duration(i+1) * 20 * time.Millisecond
			}
		}
		if named {
			delay += by
		}
		g.w.net.paths[p].delay = delay
	})
}
