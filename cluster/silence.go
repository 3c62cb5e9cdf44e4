package cluster

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// detector notices a leader that has fallen silent without closing its connections, as a
// lost machine does. It only raises a suspicion; failover asks the voters to confirm it.
//
// Raft's requests are signs of life, but they stop while either node waits for its disk. So
// a follower that misses them pings the leader, which answers without Raft or the disk.
type detector struct {
	cfg      *Config
	clock    Clock
	log      *slog.Logger
	life     *lifecycle
	replica  *replica
	peers    *peerView
	lead     *leaderState
	lease    *readLease
	failover *failover

	pollNow chan struct{} // asks for a poll ahead of time

	backoff silenceBackoff
	longest atomic.Int64 // ns: the longest silence that a leader has ended itself

	// These belong to the goroutine of run.
	leader   *watchedLeader
	former   *watchedLeader // replaced; calls may still wait for it
	polledIn uint64         // the last term in which it has used pollNow
	suspect  *polledPeer    // the last status of a leader that was suspected and has not been heard since
}

// watchedLeader is the leader of one term, as a follower observes it.
type watchedLeader struct {
	id   raft.ServerID
	addr string
	term uint64

	silence  silence
	replaced int64 // boot clock; when this node stopped following it
	pinging  atomic.Bool
	answered atomic.Int64 // boot clock of the latest answer to a ping
}

// run checks at regular intervals until the node stops. A leader rests until the leadership changes.
func (d *detector) run() {
	every := d.cfg.SilenceTimeout / silenceChecks
	t := time.NewTicker(every)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			d.check(d.clock.Boot())
		case <-d.life.stopping:
			return
		}
		news := d.lead.news.next() // before mayRest, so that no change falls in between
		if !d.mayRest() {
			continue
		}
		select {
		case <-news:
			t.Reset(every)
		case <-d.life.stopping:
			return
		}
	}
}

// mayRest reports whether this node leads, and has nothing left to do about earlier leaders.
func (d *detector) mayRest() bool {
	if d.leader != nil || d.former != nil || d.suspect != nil || d.backoff.doublings.Load() > 0 {
		return false
	}
	r := d.replica.raft.Load()
	if r == nil {
		return false
	}
	_, id := r.LeaderWithID() // Raft announces a change of this before it changes its State
	return id == d.replica.serverID()
}

func (d *detector) check(now int64) {
	d.follow(now)
	// No timeout would have outwaited a suspect that stays away, so that alarm was not false. Its return
	// shows only at the next poll.
	if d.suspect != nil && time.Duration(now-d.suspect.heard) > d.backoff.longest()+checkEvery {
		d.suspect = nil
	}
	if d.leader != nil {
		d.checkLeader(now)
	}
	if d.former != nil {
		d.checkFormer(now)
	}
	if d.suspect != nil {
		p, ok := d.peers.polledMember(raft.ServerID(d.suspect.status.RaftID))
		if ok && p.heard > d.suspect.heard {
			d.suspectReturned(now, p.status.Started != d.suspect.status.Started)
		}
	}
	d.backoff.relax(now)
}

// follow keeps d.leader in step with Raft.
func (d *detector) follow(now int64) {
	r := d.replica.raft.Load()
	if r == nil {
		return
	}
	term := r.CurrentTerm()
	addr, id := r.LeaderWithID()
	if r.CurrentTerm() != term {
		return
	}
	// A node that has just started must not be blind to silence until its first regular poll.
	if _, polled := d.peers.polledMember(id); id != "" && !polled && r.State() == raft.Follower && d.polledIn != term {
		d.polledIn = term
		d.askForPoll()
	}
	watch := id != "" && r.State() == raft.Follower && d.enabled(id)
	if l := d.leader; l != nil && (!watch || l.id != id || l.term != term) {
		d.failover.silentTerm.Store(0)
		d.leader, d.former, l.replaced = nil, l, now
	}
	if watch && d.leader == nil {
		d.leader = &watchedLeader{id: id, addr: string(addr), term: term, silence: newSilence(d.cfg.SilenceTimeout, now)}
	}
}

// enabled reports whether leader answers pings and no voter lacks the detector.
func (d *detector) enabled(leader raft.ServerID) bool {
	_, polled := d.peers.polledMember(leader)
	return polled && d.failover.enabled() && d.peers.votersAgree(func(s *peerStatus) bool { return s.DetectsSilence })
}

func (d *detector) checkLeader(now int64) {
	l := d.leader
	before := l.silence.length
	silent := l.silence.observe(now, max(d.lease.arrivals.heard.Load(), l.answered.Load()))
	if silent < before && int64(before) > d.longest.Load() {
		d.longest.Store(int64(before))
	}
	// An occasional ping keeps the connection ready, since a busy leader is slow to accept one.
	if silent >= d.cfg.SilenceTimeout/5 || now-l.answered.Load() > int64(checkEvery) {
		d.ping(l)
	}
	d.backoff.observe(now, silent)
	suspected := d.failover.silentTerm.Load() == l.term
	switch {
	case silent >= d.backoff.timeout():
		d.failover.suspect(l.term)
		if !suspected {
			p, _ := d.peers.polledMember(l.id)
			d.suspect = &polledPeer{p.status, now}
			d.log.Warn("leader is silent", "leader", l.id, "term", l.term, "silence", silent.Round(time.Millisecond))
		}
	case suspected:
		d.failover.silentTerm.Store(0)
		d.suspectReturned(now, false)
	}
}

// checkFormer ends the calls that wait for a replaced leader, unless it is alive and can
// answer them. They would otherwise wait for their timeout while its successor serves.
func (d *detector) checkFormer(now int64) {
	l := d.former
	switch answered := l.answered.Load(); {
	case answered > l.replaced:
		d.former = nil
	case l.silence.observe(now, answered) >= d.cfg.SilenceTimeout:
		d.peers.port.Abandon(l.addr)
		d.former = nil
	default:
		d.ping(l)
	}
}

// suspectReturned backs off unless the suspect has restarted, which shows that it had failed.
func (d *detector) suspectReturned(now int64, restarted bool) {
	if d.suspect != nil && !restarted {
		d.backoff.raise(now)
		d.log.Warn("silent leader is back; raising the silence timeout", "leader", d.suspect.status.RaftID, "timeout", d.backoff.timeout())
	}
	d.suspect = nil
}

// ping sends a ping unless one is in flight. It does not block.
func (d *detector) ping(l *watchedLeader) {
	if l.pinging.Swap(true) {
		return
	}
	d.life.background.Go(func() {
		defer l.pinging.Store(false)
		if d.peers.port.Ping(l.addr, d.pingTimeout()) {
			l.answered.Store(d.clock.Boot())
		}
	})
}

func (d *detector) pingTimeout() time.Duration { return max(d.cfg.Heartbeat, d.backoff.timeout()) }

func (d *detector) askForPoll() {
	select {
	case d.pollNow <- struct{}{}:
	default:
	}
}
