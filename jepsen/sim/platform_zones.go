package sim

import (
	"slices"
	"time"
)

var zones = []string{"a", "b", "c"}

func (m *machine) zone() string { return zones[m.index%len(zones)] }

func inZone(machines []*machine, zone string) []*machine {
	return slices.DeleteFunc(slices.Clone(machines), func(m *machine) bool { return m.zone() != zone })
}

// rebalance starts nodes in the zones that have too few, as a platform does some time after it has
// placed replacements wherever there was room. Once the cluster has settled, each zone fails in turn.
func (pl *platform) rebalance() {
	w := pl.w
	before := w.inUse()
	for _, zone := range zones {
		elsewhere := slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool { return m.zone() == zone })
		lacks := (pl.voters+len(zones)-1)/len(zones) - len(inZone(before, zone))
		pl.awaitReady(pl.launch(lacks, elsewhere...))
	}
	for _, zone := range zones {
		pl.awaitSettled()
		pl.failZone(zone)
	}
	pl.awaitSettled()
	spares := slices.DeleteFunc(w.inUse(), func(m *machine) bool { return m.status().Role != "spare" })
	if slices.ContainsFunc(spares, func(m *machine) bool { return slices.Contains(before, m) }) {
		w.count("times that votes moved to another zone", 1)
	}
	pl.takeOut(spares, (*process).stop)
}

// awaitSettled waits until all nodes are ready, and the voters have not changed for some polls. It does
// not look at zones, so that only failZone judges those.
func (pl *platform) awaitSettled() {
	var voters []string
	var since time.Time
	pl.await("the voters to settle", func() bool {
		for _, m := range pl.w.inUse() {
			if now := m.members("leader", "voter"); !m.status().Ready || !slices.Equal(now, voters) {
				voters, since = now, time.Now()
			}
		}
		return time.Since(since) > 5*time.Second
	})
}

func (pl *platform) failZone(zone string) {
	w := pl.w
	w.log("fault: zone %s fails", zone)
	undo := w.kill(true, inZone(w.inUse(), zone)...)
	pl.await("a commit without zone "+zone, pl.commitsFromNow())
	w.count("failures of a zone", 1)
	undo()
}
