package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/peer"
	"limitd/fsm"
)

// clusterTime keeps cluster time on leaders and followers and carries it across failovers.
type clusterTime struct {
	cfg     *Config
	clock   Clock
	log     *slog.Logger
	life    *lifecycle
	replica *replica
	peers   *peerView

	receipts      receipts
	followerClock atomic.Pointer[followerClock]
	boundedBases  atomic.Uint64 // how often a clock of a leadership was too far ahead
}

// maxLead is the furthest that cluster time moves in one step: no leader makes an
// entry further ahead of the applied time, and none takes effect.
const maxLead = 400 * 24 * time.Hour

// leaderClock is cluster time while this node leads: a base, and the time that
// has gone by since on this machine's boot clock. It is not slewed or stepped.
type leaderClock struct{ base, boot int64 }

// at is cluster time when the boot clock reads boot: never before the applied time,
// and in one step no further than takes effect. A boot clock that says more counts
// as no time at all, and bounded is true.
func (c *leaderClock) at(boot, applied int64) (now int64, bounded bool) {
	return boundBase(c.base+max(boot-c.boot, 0), applied)
}

// batchTime returns the cluster time for the next entry of leadership l. If the boot clock has
// jumped by more than maxLead, the jump is ignored and the clock restarts from the applied time.
// Catching up in steps of maxLead would refill every limit at each step. The caller holds the
// proposal lock.
func (ct *clusterTime) batchTime(l *leadership, applied int64) int64 {
	boot := ct.clock.Boot()
	now, bounded := l.clock.Load().at(boot, applied)
	if bounded {
		l.clock.Store(&leaderClock{now, boot})
		ct.noteBounded(applied)
	}
	return now
}

// noteBounded tells that a clock was not believed.
func (ct *clusterTime) noteBounded(applied int64) {
	ct.log.Warn("ignoring a clock that is more than 400 days ahead of cluster time",
		"cluster_time", time.Unix(0, applied).UTC())
	ct.boundedBases.Add(1)
}

// A jump of cluster time is logged as a warning from warnJump, and as an error from errorJump.
const (
	warnJump  = time.Hour
	errorJump = 24 * time.Hour
)

// noteJump logs a large step that wall clocks gave cluster time. No node can tell a long outage
// from clocks that are ahead, but the operator can.
func (ct *clusterTime) noteJump(applied, base int64) {
	base, _ = boundBase(base, applied)
	jump := time.Duration(base - applied)
	if jump < warnJump {
		return
	}
	level := slog.LevelWarn
	if jump >= errorJump {
		level = slog.LevelError
	}
	offset := ct.replica.fsm.State().Offset
	date := func(at int64) time.Time { return time.Unix(0, at+offset).UTC() }
	ct.log.Log(context.Background(), level,
		"cluster time jumped forward to the voters' wall clocks; unless the cluster was down that long, limits, bans and credits have expired early",
		"jump", jump.Round(time.Second), "from", date(applied), "to", date(base), "see", "docs/clocks.md")
}

// errNoMajority: too few voters told their clocks.
var errNoMajority = errors.New("no quorum of voters reported their clocks")

// electClock finds the base of a new leader's clock, after its barrier:
//
//  1. by its own newest receipt;
//  2. without one (restarted on a rebooted machine): by the largest of the
//     voters' receipts;
//  3. if nobody has one (all machines were rebooted): the lowest wall clock of a
//     majority, less the calendar offset.
//
// It is never below the applied time, and at most maxLead above it.
func (ct *clusterTime) electClock(ctx context.Context) (*leaderClock, error) {
	applied := ct.replica.fsm.Time()
	boot := ct.clock.Boot()
	base, ok := ct.receipts.estimate(boot)
	switch {
	case ok:
	case applied == 0: // nothing was ever decided: the voters' median wall clock starts cluster time
		if base, ok = ct.firstTime(); !ok {
			return nil, errNoMajority
		}
		boot = ct.clock.Boot()
	default:
		said, err := ct.hearVoters(ctx)
		if err != nil {
			return nil, err
		}
		boot = ct.clock.Boot()
		for i := range said {
			said[i].wall -= ct.replica.fsm.State().Offset // a wall clock tells the date
		}
		base = baseOf(said)
		if !slices.ContainsFunc(said, func(t testimony) bool { return t.known }) {
			ct.noteJump(applied, base)
		}
	}
	base, bounded := boundBase(base, applied)
	if bounded {
		ct.noteBounded(applied)
	}
	return &leaderClock{base, boot}, nil
}

// baseOf is the largest receipt of the testimonies or, without any, the lowest
// wall clock.
func baseOf(said []testimony) int64 {
	known := slices.DeleteFunc(slices.Clone(said), func(t testimony) bool { return !t.known })
	if len(known) > 0 {
		return slices.MaxFunc(known, func(a, b testimony) int { return cmp.Compare(a.at, b.at) }).at
	}
	return slices.MinFunc(said, func(a, b testimony) int { return cmp.Compare(a.wall, b.wall) }).wall
}

// boundBase keeps the base of a clock between the applied time and maxLead above
// it; too far above it counts as no time at all.
func boundBase(base, applied int64) (int64, bool) {
	if applied != 0 && base > applied && base-applied > int64(maxLead) {
		return applied, true
	}
	return max(base, applied), false
}

// hearVoters asks all voters for their receipts and wall clocks, this node among
// them. It waits for all for a heartbeat timeout, and needs a majority.
func (ct *clusterTime) hearVoters(ctx context.Context) ([]testimony, error) {
	var others []raft.Server
	voters := 0
	for _, s := range ct.replica.configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID != ct.replica.serverID() {
			others = append(others, s)
		}
	}
	answers := make(chan *testimony, len(others))
	for _, s := range others {
		go func() {
			b, o := ct.peers.port.Call(ct.replica.addressOf(s), peer.KindReceipt, nil, ct.cfg.Heartbeat)
			if t, err := decodeTestimony(b); o == fsm.Applied && err == nil {
				answers <- &t
				return
			}
			answers <- nil
		}()
	}
	said := []testimony{ct.receipts.testify()}
	for range others {
		select {
		case t := <-answers:
			if t != nil {
				said = append(said, *t)
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if len(said) < voters/2+1 {
		return nil, errNoMajority
	}
	return said, nil
}

// votersWall returns the median of the voters' wall clocks. It needs recent
// readings from a quorum.
func (ct *clusterTime) votersWall(near int64) (wall int64, ok bool) {
	var walls []int64
	voters, boot := 0, ct.clock.Boot()
	for _, s := range ct.replica.configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID == ct.replica.serverID() {
			walls = append(walls, ct.clock.Wall())
		} else if p, ok := ct.peers.polledMember(s.ID); ok && boot-p.heard < int64(wallMaxAge) {
			walls = append(walls, p.status.Wall+boot-p.heard)
		}
	}
	if len(walls) <= voters/2 {
		return 0, false
	}
	return median(walls, near), true
}

// firstTime asks the voters for the time at which a new cluster starts.
func (ct *clusterTime) firstTime() (wall int64, ok bool) {
	var asked sync.WaitGroup
	for _, m := range ct.peers.roster() {
		if m.Role == "voter" && m.RaftID != ct.replica.raftID {
			asked.Go(func() { ct.peers.askPeer(m) })
		}
	}
	asked.Wait()
	return ct.votersWall(ct.clock.Wall())
}

// median returns the median of values. For an even count any point between the two
// middle values qualifies, and the one closest to near is chosen: one of two clocks
// does not outvote the other.
func median(values []int64, near int64) int64 {
	slices.Sort(values)
	return min(max(near, values[(len(values)-1)/2]), values[len(values)/2])
}

// followerClock is cluster time as a follower knows it: it was at least at when this
// machine's boot clock read boot. It holds while the leader of term leads: the next one may
// have got the entry later, or never, and its clock be behind.
type followerClock struct {
	at, boot int64
	term     uint64
}

// followerClockLife is how long a clock is believed without another entry, ns. An idle leader
// makes one after tickEvery.
const followerClockLife = int64(4 * tickEvery)

// followerTime is a cluster time that is not ahead, as two clocks may drift apart by one in a
// thousand, and whether it is about the leader's. It is not before an entry of this leader
// arrived when it was made, or when that was long ago.
func (ct *clusterTime) followerTime(boot int64) (now int64, ok bool) {
	now = ct.replica.fsm.Time()
	c, r := ct.followerClock.Load(), ct.replica.raft.Load()
	if c == nil || r == nil || c.term != r.CurrentTerm() {
		return now, false
	}
	elapsed := max(boot-c.boot, 0)
	return max(now, c.at+elapsed-elapsed/1000), elapsed < followerClockLife
}

// hearTime takes the time from a request that arrived at boot.
//
// An entry that this node only catches up on may be of any age. By a clock that it set, a
// limit that is long free again would be denied. So an entry counts if the leader said less
// than a heartbeat timeout ago that it was not committed yet: told is what it said.
func (ct *clusterTime) hearTime(req *raft.AppendEntriesRequest, told arrival, boot int64) {
	if boot-told.boot >= int64(ct.cfg.Heartbeat) {
		return
	}
	for i := len(req.Entries) - 1; i >= 0 && req.Entries[i].Index > told.commit; i-- {
		e := req.Entries[i]
		if e.Type != raft.LogCommand || e.Term != req.Term {
			continue
		}
		if at, ok := fsm.EntryTime(e.Data); ok {
			ct.followerClock.Store(&followerClock{at, boot, req.Term})
			return
		}
	}
}
