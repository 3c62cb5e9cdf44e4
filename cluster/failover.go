package cluster

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/fsm"
)

const (
	// A dying process may close its listener after its connections, so the redial is
	// repeated, with pauses that double from probePause.
	probes     = 6
	probePause = 2 * time.Millisecond

	canvassEvery  = 5 * time.Millisecond  // first pause between status requests to one voter
	stragglerWait = 25 * time.Millisecond // for voters beyond the quorum, who may be better candidates

	// A node starts one early election in campaignRest heartbeat timeouts, so that a flapping firewall cannot
	// cause one after another. The burst is for real failures that follow each other, as in a careless restart.
	campaignRest  = 10
	campaignBurst = 3
)

// failover starts an election early when a quorum of voters takes the leader for dead: it has
// closed its connections and refuses new ones, or it is silent (silence.go).
//
// A firewall can cause all of that while the leader runs. Safety therefore depends on
// nothing in this file, but on the rules in lease_exclusive.go.
//
// The cluster waits for raft.heartbeat instead, and pauses for 1.5 to 3 s, if:
//
//   - a voter has raft.fast_failover = false;
//   - the leader's process has restarted before the others noticed;
//   - every voter that could win has used up its early elections. Each may start three in a row,
//     and then one in ten heartbeat timeouts.
type failover struct {
	cfg     *Config
	clock   Clock
	log     *slog.Logger
	life    *lifecycle
	replica *replica
	peers   *peerView
	formats *formatVersions

	hangups          chan struct{} // a Raft connection from the leader has closed
	silences         chan struct{} // silentTerm is set
	silentTerm       atomic.Uint64 // the term of a leader that is silent now; 0: none
	campaigns        atomic.Uint64 // elections that this node has started because the leader refused connections
	silenceCampaigns atomic.Uint64 // and because it was silent
	stoodIn          atomic.Uint64 // the term that the latest early election ended
	restedAt         atomic.Int64  // boot clock; when it will have its whole burst of early elections again
	dueUntil         atomic.Int64  // boot clock; a new leader is expected until then
}

// leaderLoss is the part of a node's status that reports a dead leader.
type leaderLoss struct {
	Term      uint64 `json:"term"`
	LastIndex uint64 `json:"last_index"`
	Resting   bool   `json:"resting,omitempty"`  // the rate limit keeps it from standing
	Standing  bool   `json:"standing,omitempty"` // it has started the election
}

// hungUp is called when a Raft connection from a peer has closed.
func (fo *failover) hungUp(raftID string) {
	if id, _ := fo.peers.leader(); string(id) == raftID {
		select {
		case fo.hangups <- struct{}{}:
		default:
		}
	}
}

// suspect is called repeatedly while the leader of term is silent.
func (fo *failover) suspect(term uint64) {
	fo.silentTerm.Store(term)
	select {
	case fo.silences <- struct{}{}:
	default:
	}
}

func (fo *failover) watch() {
	for {
		select {
		case <-fo.hangups:
			if fo.enabled() {
				fo.investigate()
			}
		case <-fo.silences:
			fo.confirmSilence()
		case <-fo.life.stopping:
			return
		}
	}
}

// electsEarly reports whether early elections are safe. Below feature level 3, the old or
// the next leader may run a release that does not know the exclusive lease.
func (fv *formatVersions) electsEarly() bool { return fv.level() >= fsm.VersionTxn }

// enabled reports whether early elections are possible and no voter has turned them off.
func (fo *failover) enabled() bool {
	if fo.cfg.NoFastFailover || !fo.formats.electsEarly() || fo.replica.voters() < 3 {
		return false
	}
	return fo.peers.votersAgree(func(s *peerStatus) bool { return s.FastFailover })
}

// investigate redials the leader, and calls for an election if that is refused.
func (fo *failover) investigate() {
	r := fo.replica.raft.Load()
	term := r.CurrentTerm()
	addr, leader := r.LeaderWithID()
	gone := func() bool {
		return leader != "" && r.CurrentTerm() == term && r.State() == raft.Follower && !fo.peers.port.Connected(string(leader))
	}
	patience := fo.cfg.Heartbeat / 2
	if fo.cfg.SilenceTimeout > 0 {
		patience = min(patience, fo.cfg.SilenceTimeout/2) // a dial that hangs must not delay confirmSilence
	}
	for i := 0; i < probes && gone() && fo.silentTerm.Load() != term; i++ {
		if fo.peers.port.Refuses(string(addr), patience) {
			fo.canvass(term, gone, func() {
				fo.campaigns.Add(1)
				fo.log.Warn("leader refuses connections; starting an election", "leader", leader, "term", term)
			})
			break
		}
		if !sleep(probePause<<i, fo.life.stopping) {
			return
		}
	}
	if r.CurrentTerm() > term {
		fo.expectLeader()
	}
}

// confirmSilence calls for an election while the leader stays silent.
func (fo *failover) confirmSilence() {
	r := fo.replica.raft.Load()
	term := r.CurrentTerm()
	_, leader := r.LeaderWithID()
	gone := func() bool {
		return fo.silentTerm.Load() == term && r.CurrentTerm() == term && r.State() == raft.Follower
	}
	if !gone() {
		return
	}
	fo.canvass(term, gone, func() {
		fo.silenceCampaigns.Add(1)
		fo.log.Warn("a quorum finds the leader silent; starting an election", "leader", leader, "term", term)
	})
	if r.CurrentTerm() > term {
		fo.expectLeader()
	}
}

// canvass collects the voters' reports and stands for election when it is this node's turn.
// It ends with the term, when the leader is back, or when Raft's own timeout takes over.
// Calls are held back meanwhile.
func (fo *failover) canvass(term uint64, gone func() bool, stood func()) {
	fo.peers.setLost(term)
	defer fo.peers.setLost(0)
	done := make(chan struct{})
	defer close(done)
	began := time.Now()
	backoff := func(least time.Duration) time.Duration { return least + time.Since(began)/16 }
	reports := map[string]*atomic.Pointer[leaderLoss]{}
	for _, m := range fo.peers.roster() {
		if m.Role != "voter" || m.RaftID == fo.replica.raftID {
			continue
		}
		report := new(atomic.Pointer[leaderLoss])
		reports[m.RaftID] = report
		fo.life.background.Go(func() {
			for again := true; again; again = sleep(backoff(canvassEvery), done) {
				if s := fo.peers.askPeer(m).status; s != nil && s.RaftID == m.RaftID {
					report.Store(s.Lost)
				}
			}
		})
	}
	var confirmedAfter time.Duration
	for sleep(backoff(time.Millisecond), fo.life.stopping) && gone() && time.Since(began) < fo.cfg.Heartbeat {
		b := ballot{voters: fo.replica.voters(), losses: map[string]leaderLoss{}}
		for id, report := range reports {
			if l := report.Load(); l != nil && l.Term == term {
				b.losses[id] = *l
			}
		}
		if fo.replica.votes() {
			b.losses[fo.replica.raftID] = *fo.report()
		}
		if len(b.losses) <= b.voters/2 {
			continue
		}
		if confirmedAfter == 0 {
			confirmedAfter = time.Since(began)
			fo.expectLeader()
		}
		if wait, ok := b.turn(fo.replica.raftID, fo.cfg.Heartbeat/4); ok && time.Since(began) >= confirmedAfter+wait {
			fo.stoodIn.Store(term)
			fo.countCampaign(fo.clock.Boot())
			fo.replica.trans.campaign()
			stood()
		}
	}
}

// report returns nil unless this node takes its leader for dead.
func (fo *failover) report() *leaderLoss {
	term := fo.peers.lostTerm.Load()
	if term == 0 {
		return nil
	}
	return &leaderLoss{
		Term: term, LastIndex: fo.replica.raft.Load().LastIndex(),
		Resting: fo.resting(fo.clock.Boot()), Standing: fo.stoodIn.Load() == term,
	}
}

func (fo *failover) countCampaign(now int64) {
	fo.restedAt.Store(max(now, fo.restedAt.Load()) + campaignRest*int64(fo.cfg.Heartbeat))
}

// resting reports whether this node has used up its early elections.
func (fo *failover) resting(now int64) bool {
	return fo.restedAt.Load()-now > (campaignBurst-1)*campaignRest*int64(fo.cfg.Heartbeat)
}

func (fo *failover) expectLeader() { fo.dueUntil.Store(fo.clock.Boot() + int64(fo.cfg.Heartbeat)) }

// ballot holds the reports of the voters that have lost the leader of one term.
type ballot struct {
	voters int // including that leader
	losses map[string]leaderLoss
}

// turn returns how long id waits before it stands, or false if it must not. Candidates are
// a step apart, longest log first, so that they do not split the vote.
func (b ballot) turn(id string, step time.Duration) (wait time.Duration, ok bool) {
	own, votes := b.losses[id]
	support := 0
	for other, l := range b.losses {
		if l.Standing {
			return 0, false
		}
		if l.LastIndex <= own.LastIndex {
			support++
		}
		if !l.Resting && (l.LastIndex > own.LastIndex || l.LastIndex == own.LastIndex && other < id) {
			wait += step
		}
	}
	if len(b.losses) < b.voters-1 {
		wait += stragglerWait
	}
	return wait, votes && !own.Resting && support > b.voters/2
}

// sleep reports whether d passed before stop was closed.
func sleep(d time.Duration, stop <-chan struct{}) bool {
	select {
	case <-time.After(d):
		return true
	case <-stop:
		return false
	}
}
