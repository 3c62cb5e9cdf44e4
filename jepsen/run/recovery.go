package run

import (
	"context"
	"sync"

	"limitd/jepsen/nemesis"
	"limitd/jepsen/workload"
)

// actOnRecoveries is act for the faults of [nemesis.Recovery].
func (r *runner) actOnRecoveries() (unsettled []string) {
	w := workload.New(workload.Config{
		Seed: r.o.Seed, Nodes: r.env.Roster.List, Dial: r.env.Ask, Recorder: r.rec, Workers: r.o.Workers, Rate: r.o.Rate})
	asking, silence := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	clients.Go(func() { w.Contend(asking) })
	clients.Go(func() { w.Watch(asking) })
	says := nemesis.Recovery{Env: r.env, Binary: r.o.Binary, Pause: w.Pause}.Run(r.o.Nemeses, r.o.Time)
	silence()
	clients.Wait()
	if says == nil {
		draining, end := r.machine.patience(drainTime)
		says = w.Drain(draining)
		end()
	}
	unsettled = r.env.Complaints()
	if says != nil {
		unsettled = append(unsettled, says.Error())
	}
	return unsettled
}
