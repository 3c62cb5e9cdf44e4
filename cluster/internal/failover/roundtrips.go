package failover

import (
	"cmp"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
)

const (
	// These two apply to a silence timeout up to usualSilence, and grow in proportion to a longer one.
	pingEvery = 100 * time.Millisecond
	slowTrip  = 20 * time.Millisecond // a call is delayed several times on its way, and a ping only once

	usualSilence   = 300 * time.Millisecond
	tripsInUse     = 5 // see tripsPerPing
	pingsPerPeriod = 10
	periods        = 5
	reportPings    = 3 * pingsPerPeriod // for which a report outlasts its cause
	lostPings      = 5                  // in a row, after which the leader counts as undialable
)

// roundTrips lets a voter ping its leader, to notice one that answers late or not at all although
// Raft works. The voter only reports that in its status; the leader decides whether to hand over.
type roundTrips struct {
	*env.Env
	replica  *replica.Replica
	peers    *peerview.View
	detector *Detector

	mu     sync.Mutex
	leader raft.ServerID // "": nobody is pinged
	addr   string
	trips  map[raft.ServerID]*trips // since this node has followed that leader

	lastIndex uint64
	inUseFor  int // pings for which the cluster counts as in use, after the log has grown

	cpuLimit      float64 // see noteCPULimit
	cpuLimitUntil int64   // boot clock
}

// trips are the latest pings to one voter.
type trips struct {
	took       []time.Duration // the newest is last
	answered   bool            // any ping
	unanswered int             // pings sent since the latest answer
	reportFor  int             // pings for which it is still reported as slow
}

func (t *trips) add(took time.Duration) {
	t.took = append(t.took, took)
	if len(t.took) > periods*pingsPerPeriod {
		t.took = t.took[1:]
	}
}

func (t *trips) mean() (sum time.Duration) {
	for _, took := range t.took {
		sum += took
	}
	return sum / time.Duration(max(len(t.took), 1))
}

// oftenLate reports whether some ping has exceeded the limit in most periods, by enough to raise the
// mean. So neither a single pause nor slight jitter counts, but regular pauses and packet loss do.
func (t *trips) oftenLate(limit time.Duration) bool {
	late := 0
	for period := range slices.Chunk(t.took, pingsPerPeriod) {
		if slices.Max(period) > limit {
			late++
		}
	}
	return late > periods/2 && t.mean() > limit/4
}

// lost reports whether the answers have stopped. If there never was one, all new connections may be
// failing, as with expired certificates, and another leader would be no better.
func (t *trips) lost() bool { return t.answered && t.unanswered > lostPings }

func (rt *roundTrips) scaled(d time.Duration) time.Duration {
	return max(d, time.Duration(float64(d)*float64(rt.Cfg.SilenceTimeout)/float64(usualSilence)))
}

// measure pings the leader. After a slow answer it pings the other voters too, for comparison.
func (rt *roundTrips) measure() {
	leader, addr := rt.peers.Leader()
	if leader == rt.replica.ServerID() || !rt.replica.Votes() || !rt.detector.Enabled(leader) {
		leader = ""
	}
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if leader != rt.leader {
		if rt.leader != "" && rt.trips[rt.leader].lost() {
			rt.peers.Port.Abandon(rt.addr) // so that the calls that wait for it go to its successor
		}
		rt.leader, rt.trips = leader, map[raft.ServerID]*trips{}
	}
	if leader == "" {
		return
	}
	rt.addr = addr
	rt.noteUse(rt.replica.Raft().LastIndex())
	rt.ping(leader, addr)
	rt.judge(rt.trips[leader])
	compare := slices.ContainsFunc(rt.trips[leader].took, func(d time.Duration) bool { return d > rt.scaled(slowTrip) })
	if rt.Cfg.CPULimit != nil {
		rt.noteCPULimit(cmp.Or(rt.Cfg.CPULimit(), float64(runtime.NumCPU())))
	}
	for _, s := range replica.Voters(rt.replica.Configuration().Servers) {
		switch {
		case s.ID == leader, s.ID == rt.replica.ServerID():
		case compare:
			rt.ping(s.ID, rt.replica.AddressOf(s))
		default:
			delete(rt.trips, s.ID)
		}
	}
}

// noteCPULimit keeps this node's lowest CPU limit for as long as a ping can cause a report. Otherwise the leader
// would hand over after the limits of all nodes were raised. It needs rt.mu.
func (rt *roundTrips) noteCPULimit(limit float64) {
	boot := rt.Clock.Boot()
	if rt.cpuLimit == 0 || boot > rt.cpuLimitUntil || limit <= rt.cpuLimit {
		rt.cpuLimit = limit
		rt.cpuLimitUntil = boot + (periods*pingsPerPeriod+reportPings)*int64(rt.scaled(pingEvery))
	}
}

// noteUse takes the log's last index before each ping. It needs rt.mu.
func (rt *roundTrips) noteUse(index uint64) {
	rt.inUseFor = max(0, rt.inUseFor-1)
	if index > rt.lastIndex+1 { // an idle leader writes single entries
		rt.inUseFor = periods * pingsPerPeriod
	}
	rt.lastIndex = index
}

// tripsPerPing returns how many round trips a ping makes. Single ones can miss the loss of a tenth of the
// packets for many seconds. In an idle cluster, that is not worth the CPU time. It needs rt.mu.
func (rt *roundTrips) tripsPerPing() int {
	if rt.inUseFor > 0 {
		return tripsInUse
	}
	return 1
}

// ping does not wait for the answer, so a long delay gets as many pings as it would get calls. It needs rt.mu.
func (rt *roundTrips) ping(id raft.ServerID, addr string) {
	if rt.trips[id] == nil {
		rt.trips[id] = new(trips)
	}
	t, count := rt.trips[id], rt.tripsPerPing()
	t.unanswered++
	rt.Life.Go(func() {
		took, answered := rt.timeTrips(addr, count)
		rt.mu.Lock()
		defer rt.mu.Unlock()
		if answered {
			t.answered, t.unanswered = true, 0
		}
		if t.answered {
			t.add(took)
		}
	})
}

// timeTrips returns the mean of up to count round trips in a row, and whether all were answered. It stops after a
// slow one, because the rest would be quick once a pause has ended, and would hide that pause.
func (rt *roundTrips) timeTrips(addr string, count int) (mean time.Duration, answered bool) {
	var sum time.Duration
	for n := 1; ; n++ {
		sent, timeout := rt.Clock.Boot(), rt.detector.pingTimeout()
		if !rt.peers.Port.Ping(addr, timeout) {
			return (sum + timeout) / time.Duration(n), false
		}
		took := time.Duration(rt.Clock.Boot() - sent)
		sum += took
		if n == count || took > rt.scaled(slowTrip) {
			return sum / time.Duration(n), true
		}
	}
}

// lostLeader returns the leader's Raft ID if it has stopped answering pings, and otherwise "".
func (rt *roundTrips) lostLeader() string {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if rt.leader == "" || !rt.trips[rt.leader].lost() {
		return ""
	}
	return string(rt.leader)
}

// slowLeader returns the leader's Raft ID if it has lately answered much more slowly than a majority, and otherwise "".
// cpuLimit is the least that this node has had lately.
func (rt *roundTrips) slowLeader() (id string, cpuLimit float64) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if rt.leader == "" || rt.trips[rt.leader].reportFor == 0 {
		return "", rt.cpuLimit
	}
	return string(rt.leader), rt.cpuLimit
}

// judge runs after each ping to the leader. Packet loss shows at different moments on each follower, and
// the leader needs their reports together, so a report lasts for some more pings. It needs rt.mu.
func (rt *roundTrips) judge(leader *trips) {
	leader.reportFor = max(0, leader.reportFor-1)
	if !leader.oftenLate(rt.scaled(slowTrip)) {
		return
	}
	faster := 1 // this node
	for _, t := range rt.trips {
		enough := len(t.took) >= (periods-1)*pingsPerPeriod // a few pings may be quick by chance
		if enough && t.mean()*slowFactor < leader.mean() {
			faster++
		}
	}
	if faster > rt.replica.Voters()/2 {
		leader.reportFor = reportPings
	}
}
