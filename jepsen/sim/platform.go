package sim

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// platform replaces nodes as an auto-scaling group does. A machine is then only an address, which
// one node after another occupies, each with a new name and an empty disk.
type platform struct {
	w      *world
	voters int
	writes chan struct{} // some node has written to its log
	healed atomic.Bool   // the faults have ended
	calm   atomic.Bool   // and the cluster has recovered from them

	// Only one goroutine at a time replaces nodes, and it owns these.
	rng      *rand.Rand
	launched int
	former   []instance

	mu        sync.Mutex
	founder   string
	clusterID string
	wasReady  map[string]bool     // by node ID
	gone      map[string]bool     // by node ID: the cluster must do without its disk
	released  map[string]*process // by node ID: Retire has let it go before the deadline
	records   [][]string          // the name's addresses, oldest first
}

// instance is a node's address, name and disk.
type instance struct {
	m       *machine
	id, dir string
}

func newPlatform(w *world, voters int) *platform {
	pl := &platform{
		w: w, voters: voters, writes: make(chan struct{}), rng: rand.New(rand.NewPCG(w.seed, streamPlatform)),
		wasReady: map[string]bool{}, gone: map[string]bool{}, released: map[string]*process{},
	}
	w.build(4 * voters)
	for _, m := range w.machines {
		m.vacant.Store(true)
	}
	w.settings.Voters = voters
	w.settings.Discover = pl.resolve
	return pl
}

// run replaces nodes under faults, for longer than length if no handover has been hit by then.
// After the faults, it replaces all nodes once more. Before and after that, any one zone must be able to fail.
func (pl *platform) run(length time.Duration) {
	w := pl.w
	var replacing, faulting sync.WaitGroup
	replacing.Go(func() {
		for !pl.healed.Load() && !w.failed() {
			pl.replaceSome()
		}
	})
	done := make(chan struct{})
	faulting.Go(func() { pl.disturbHandovers(done) })
	for end := time.Now().Add(length); !w.failed() && (time.Now().Before(end) || !pl.handoversHit()); {
		w.torment(5 * time.Second)
		time.Sleep(between(w.nemesis, 0, 10*time.Second))
		if time.Since(end) > 10*time.Minute {
			w.fail("the run says too little: it needs both %s and %s", countHandoverCrashes, countHandoverCuts)
		}
	}
	close(done)
	faulting.Wait()
	w.heal()
	pl.healed.Store(true)
	replacing.Wait()
	pl.awaitVoters("after the heal")
	if !w.failed() {
		pl.rebalance()
	}
	if !w.failed() {
		pl.replaceAllUnguarded()
		pl.rebalance()
	}
}

// replaceSome replaces one, two or all nodes. A former node may return meanwhile.
func (pl *platform) replaceSome() {
	old := pl.w.inUse()
	pl.rng.Shuffle(len(old), func(i, j int) { old[i], old[j] = old[j], old[i] })
	old = old[:[]int{1, 2, pl.voters}[pl.rng.IntN(3)]]
	returned := pl.bringBack()
	var how string
	switch pl.rng.IntN(4) {
	case 0:
		how = "stop first"
		pl.takeOutThenLaunch(old, (*process).stop)
	case 1:
		how = "lost disk"
		old = old[:min(len(old), pl.voters/2)]
		pl.takeOutThenLaunch(old, func(p *process) { pl.w.kill(true, p.m) })
	default:
		how = "start first"
		pl.awaitReady(pl.launch(len(old)))
		pl.takeOut(old, (*process).stop)
	}
	pl.takeOut(returned, (*process).stop)
	pl.w.count(fmt.Sprintf("replacements of %d of %d nodes, %s", len(old), pl.voters, how), 1)
	time.Sleep(between(pl.rng, 0, 3*time.Second))
}

// takeOutThenLaunch starts the new nodes after a pause, whether or not the old ones have gone by then.
func (pl *platform) takeOutThenLaunch(old []*machine, end func(*process)) {
	out := make(chan []instance, 1)
	go func() { out <- pl.evict(old, end) }()
	time.Sleep(between(pl.rng, 0, 12*time.Second))
	if len(out) == 0 {
		fresh := pl.launch(len(old), old...)
		pl.former = append(pl.former, <-out...)
		pl.awaitReady(fresh)
		return
	}
	pl.former = append(pl.former, <-out...)
	pl.awaitReady(pl.launch(len(old)))
}

func (pl *platform) takeOut(old []*machine, end func(*process)) {
	pl.former = append(pl.former, pl.evict(old, end)...)
}

// evict ends the nodes for good. If the quorum turns out to need their disks, it starts them and tries again.
func (pl *platform) evict(old []*machine, end func(*process)) []instance {
	if len(old) == 0 {
		return nil
	}
	nodes := pl.vacate(old, end)
	for attempts := 0; pl.quorumNeeds(nodes); nodes = pl.vacate(old, end) {
		pl.w.count("replacements undone because the quorum needed a disk", 1)
		if pl.healed.Load() {
			attempts++
		}
		if attempts > 2 {
			pl.w.fail("without faults, the quorum still needs the old nodes:%s", pl.describe())
		}
		for _, n := range nodes {
			pl.occupy(n)
		}
		pl.await("a commit with the old nodes", pl.commitsFromNow())
		time.Sleep(15 * time.Second) // a restarted leader needs 10 s before it replaces a dead voter
	}
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for _, n := range nodes {
		pl.gone[n.id] = true
	}
	return nodes
}

// vacate ends the machines' processes at about the same time. One that crashes meanwhile stays down.
func (pl *platform) vacate(old []*machine, end func(*process)) []instance {
	nodes := make([]instance, len(old))
	var all sync.WaitGroup
	for i, m := range old {
		all.Go(func() {
			time.Sleep(time.Duration(pl.w.chance(2)*pl.w.chance(1500)) * time.Millisecond)
			pl.w.log("the platform takes %s out", m.nodeID())
			for ; nodes[i].m == nil; time.Sleep(10 * time.Millisecond) {
				if p := m.up(); p != nil && !p.loading.Load() {
					end(p)
				}
				m.mu.Lock()
				if m.process == nil {
					m.vacant.Store(true)
					nodes[i] = instance{m, m.id, m.dir}
				}
				m.mu.Unlock()
			}
			off := pl.w.chance(2) == 0 // the address is silent, instead of refusing connections
			pl.w.net.change(func() { pl.w.net.hosts[m.member.Peer].off = off })
		})
	}
	all.Wait()
	return nodes
}

// launch starts n empty nodes on vacant machines, often on the one that was vacated last.
func (pl *platform) launch(n int, reserved ...*machine) (fresh []*machine) {
	for len(fresh) < n {
		m := pl.w.machines[pl.rng.IntN(len(pl.w.machines))]
		if len(pl.former) > 0 && pl.rng.IntN(3) == 0 {
			m = pl.former[len(pl.former)-1].m
		}
		if !m.vacant.Load() || slices.Contains(reserved, m) {
			continue
		}
		m.mu.Lock()
		if m.starts > 0 {
			pl.w.count("nodes launched at a used address", 1)
		}
		m.boot()
		m.mu.Unlock()
		pl.launched++
		id := fmt.Sprint("i", pl.launched)
		pl.occupy(instance{m, id, filepath.Join(pl.w.dir, id)})
		pl.w.count("nodes launched", 1)
		fresh = append(fresh, m)
	}
	return fresh
}

// bringBack sometimes starts a former node with its disk, at its address.
func (pl *platform) bringBack() []*machine {
	if len(pl.former) == 0 || pl.rng.IntN(2) == 0 {
		return nil
	}
	i := pl.rng.IntN(len(pl.former))
	n := pl.former[i]
	if !n.m.vacant.Load() {
		return nil
	}
	pl.former = slices.Delete(pl.former, i, i+1)
	pl.occupy(n)
	pl.w.count("former nodes that returned", 1)
	return []*machine{n.m}
}

func (pl *platform) occupy(n instance) {
	pl.w.log("the platform puts %s at %s", n.id, n.m.member.Peer)
	pl.mu.Lock()
	delete(pl.gone, n.id)
	pl.mu.Unlock()
	n.m.mu.Lock()
	n.m.id = n.id
	n.m.dir = n.dir
	n.m.mu.Unlock()
	n.m.vacant.Store(false)
	n.m.start()
}

// replaceAllUnguarded trusts readiness and Retire alone, as a real platform does: no disk comes back.
func (pl *platform) replaceAllUnguarded() {
	old := pl.w.inUse()
	pl.awaitReady(pl.launch(pl.voters))
	pl.calm.Store(true)
	pl.vacate(old, (*process).stop)
	pl.awaitVoters("after all nodes were replaced without faults")
}

func (pl *platform) awaitReady(fresh []*machine) {
	for _, m := range fresh {
		pl.await(m.nodeID()+" to be ready", func() bool { return m.status().WasReady })
	}
}

// await polls until ok or a violation. Only the time after the faults counts toward its deadline.
func (pl *platform) await(what string, ok func() bool) {
	const every = 100 * time.Millisecond
	for left := patience; !pl.w.failed() && !ok(); time.Sleep(every) {
		if pl.healed.Load() {
			left -= every
		}
		if left <= 0 {
			pl.w.fail("waited %s for %s:%s", patience, what, pl.describe())
		}
	}
}
