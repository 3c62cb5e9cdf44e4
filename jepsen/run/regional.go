package run

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"limitd/internal/base/osutil"
	"limitd/jepsen/history"
	"limitd/jepsen/lab"
	"limitd/jepsen/regional"
	"limitd/jepsen/workload"
)

// regions is the lab as package regional sees it.
type regions struct {
	*runner
	load *regional.Workload
}

// actRegionally is act for the workload of package regional.
func (r *runner) actRegionally() (unsettled []string, err error) {
	began := time.Now()
	w := &regional.Workload{Seed: r.o.Seed, Now: bootTime, Date: func() time.Time { return time.Now().Add(r.ahead) }}
	w.Heartbeat, w.Cluster = heartbeat, regions{r, w}
	w.Note = func(fault string) func() {
		note := func(phase string) {
			r.rec.Event(history.Event{Type: history.Info, Process: history.Nemesis, F: fault, Phase: phase})
		}
		note("start")
		return func() { note("stop") }
	}
	watching, stop := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		workload.New(workload.Config{Nodes: r.env.Roster.List, Dial: r.env.Ask, Recorder: r.rec, Workers: r.o.Workers, Rate: r.o.Rate}).Watch(watching)
	})
	says := w.Run(func() error { return w.Harass(r.o.Nemeses, r.o.Time-time.Since(began)) })
	stop()
	watcher.Wait()
	if says != nil {
		unsettled = append(unsettled, says.Error())
	}
	return unsettled, history.WriteJSON(r.o.Dir, regional.File, w.History)
}

// bootTime reads the clock of the traces' rows.
func bootTime() int64 {
	var ts unix.Timespec
	unix.ClockGettime(osutil.BootClock, &ts)
	return ts.Nano()
}

func (g regions) Dial(node string) (net.Conn, error) { return g.env.Ask(node, time.Second) }
func (g regions) Sever(a, b string) error            { return g.lab.Network().Sever(a, b) }
func (g regions) Transfer()                          { g.env.Ask.Ask(g.Leader(), "RL.CLUSTER", "TRANSFER") }

func (g regions) Leader() string {
	leader := g.env.Ask.Leader(regional.Voters)
	if leader == "" {
		return regional.Voters[0]
	}
	return leader
}

// Demote also restarts the node at its distance.
func (g regions) Demote(node string) error {
	_, err := g.env.Ask.AskFor(drainTime, g.Leader(), "RL.CLUSTER", "DEMOTE", node)
	if err != nil {
		return err
	}
	return errors.Join(g.Kill(node), g.Start(node))
}

func (g regions) Kill(node string) error {
	defer g.load.Ended(node, bootTime(), true)
	return g.lab.Node(node).Kill()
}

func (g regions) Stop(node string) error {
	if !g.lab.Node(node).Running() {
		return nil
	}
	defer g.load.Ended(node, bootTime(), false)
	code, err := g.lab.Node(node).Stop(30 * time.Second)
	if err == nil && code != 0 {
		return fmt.Errorf("%s ended with code %d after SIGTERM", node, code)
	}
	return err
}

func (g regions) Start(node string) error {
	if g.lab.Node(node).Running() {
		return nil
	}
	distance := time.Duration(slices.Index(regional.NonVoters, node)+1) * 25 * time.Millisecond
	return g.lab.Node(node).Start(append(slices.Clone(snapshots), "--simulate-distance", distance.String())...)
}

func (g regions) Cut(links []regional.Link) error {
	var cuts []lab.Cut
	for _, l := range links {
		cuts = append(cuts, lab.Cut{From: l.From, To: l.To})
	}
	return g.lab.Network().Cut(cuts)
}

func (g regions) Delay(links []regional.Link, by time.Duration) error {
	if g.lab.Able(lab.Delay) != nil {
		return nil // the run says that it is skipped
	}
	shapes := map[lab.Cut]lab.Quality{}
	for _, l := range links {
		shapes[lab.Cut{From: l.From, To: l.To}] = lab.Quality{Delay: by}
	}
	return g.lab.Network().Shape(shapes)
}
