package workload

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// contended are the classes of [Workload.Contend]. Neither refills during a run. The clients of
// one node alone exhaust a quota, so two clusters would admit it twice. A tally is never
// exhausted, so that charges are under way at any moment.
var contended = []class{
	{name: "quota", maxBurst: 4, count: 1, period: 86400},
	{name: "tally", maxBurst: 999, count: 1, period: 86400},
}

// contendedFor is how long all workers charge one key of each class.
const contendedFor = 250 * time.Millisecond

// Contend is an alternative to Run, in which all workers charge the same keys. Each stays with
// one node, whether or not it answers.
func (w *Workload) Contend(ctx context.Context) {
	nodes := w.c.Nodes()
	interval := time.Duration(float64(w.c.Workers) / w.c.Rate * float64(time.Second))
	var workers sync.WaitGroup
	for i := range w.c.Workers {
		workers.Go(func() {
			c := w.client(i*pipelined, 1)
			defer c.drop()
			for turn := 0; sleep(ctx, time.Now().Add(interval)); turn++ {
				w.charge(c, nodes[i%len(nodes)], &contended[turn%len(contended)])
			}
		})
	}
	workers.Wait()
}

// charge takes one unit from the current key of a class.
func (w *Workload) charge(c *client, node string, of *class) {
	w.paused.RLock()
	defer w.paused.RUnlock()
	k := Key{Name: fmt.Sprintf("%s:%d", of.name, w.c.Recorder.Now()/int64(contendedFor)), class: of}
	c.ask(node, []call{w.call(operation("take"), k, k.throttle(1))})
}

// Pause waits for the open calls of [Workload.Contend], and holds back new ones until resume is called.
func (w *Workload) Pause() (resume func()) {
	w.paused.Lock()
	return w.paused.Unlock
}
