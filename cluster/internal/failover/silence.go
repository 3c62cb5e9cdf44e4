package failover

import (
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/lease"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
)

// Detector notices a leader that has fallen silent without closing its connections, as a
// lost machine does. It only raises a suspicion; failover asks the voters to confirm it.
//
// Raft's requests are signs of life, but they stop while either node waits for its disk. So
// a follower that misses them pings the leader, which answers without Raft or the disk.
type Detector struct {
	*env.Env
	replica  *replica.Replica
	peers    *peerview.View
	lead     *replica.LeaderState
	lease    *lease.Lease
	failover *Elections

	pollNow chan struct{} // asks for a poll ahead of time

	backoff silenceBackoff
	longest atomic.Int64 // ns: the longest silence that a leader has ended itself
	overdue atomic.Bool  // the leader has been silent for a third of the timeout

	// These belong to the goroutine of run.
	leader   *watchedLeader
	former   *watchedLeader   // replaced; calls may still wait for it
	polledIn uint64           // the last term in which it has used pollNow
	suspect  *peerview.Polled // the last status of a leader that was suspected and has not been heard since
}

// NewDetector returns a detector that reports its suspicions to fo.
func NewDetector(e *env.Env, lead *replica.LeaderState, rl *lease.Lease, fo *Elections) *Detector {
	return &Detector{
		Env: e, replica: fo.replica, peers: fo.peers, lead: lead, lease: rl, failover: fo,
		backoff: silenceBackoff{base: e.Cfg.SilenceTimeout, heartbeat: e.Cfg.Heartbeat}, pollNow: make(chan struct{}, 1),
	}
}

// Timeout returns the silence timeout, including the backoff.
func (d *Detector) Timeout() time.Duration { return d.backoff.timeout() }

// LongestSilence returns the longest silence of a leader that was then heard again.
func (d *Detector) LongestSilence() time.Duration { return time.Duration(d.longest.Load()) }

// PollRequests receives a value when the node should poll its peers ahead of time.
func (d *Detector) PollRequests() <-chan struct{} { return d.pollNow }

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

// Run checks at regular intervals until the node stops, and at once when an overdue leader is replaced.
// A leader rests until the leadership changes.
func (d *Detector) Run() {
	t := time.NewTimer(0)
	defer t.Stop()
	for {
		news := d.lead.News.Next() // before the check, so that no change falls in between
		d.Check(d.Clock.Boot())
		if !d.mayRest() {
			t.Reset(d.untilNextCheck())
			if !d.overdue.Load() {
				news = nil
			}
		}
		select {
		case <-t.C:
		case <-news:
		case <-d.Life.Stopping():
			return
		}
	}
}

// untilNextCheck is less than the regular interval if the timeout ends sooner.
func (d *Detector) untilNextCheck() time.Duration {
	every := d.Cfg.SilenceTimeout / SilenceChecks
	if d.leader == nil || d.leader.silence.length >= d.backoff.timeout() {
		return every
	}
	return min(every, d.backoff.timeout()-d.leader.silence.length)
}

// mayRest reports whether this node leads, and has nothing left to do about earlier leaders.
func (d *Detector) mayRest() bool {
	if d.leader != nil || d.former != nil || d.suspect != nil || d.backoff.doublings.Load() > 0 {
		return false
	}
	r := d.replica.Raft()
	if r == nil {
		return false
	}
	_, id := r.LeaderWithID() // Raft announces a change of this before it changes its State
	return id == d.replica.ServerID()
}

// Check makes one check at a boot time. Calls must not overlap.
func (d *Detector) Check(now int64) {
	d.follow(now)
	// No timeout would have outwaited a suspect that stays away, so that alarm was not false. Its return
	// shows only at the next poll.
	if d.suspect != nil && time.Duration(now-d.suspect.Heard) > d.backoff.longest()+env.CheckEvery {
		d.suspect = nil
	}
	if d.leader != nil {
		d.checkLeader(now)
	}
	if d.former != nil {
		d.checkFormer(now)
	}
	if d.suspect != nil {
		p, ok := d.peers.PolledMember(raft.ServerID(d.suspect.Status.RaftID))
		if ok && p.Heard > d.suspect.Heard {
			d.suspectReturned(now, p.Status.Started != d.suspect.Status.Started)
		}
	}
	d.backoff.relax(now)
}

// follow keeps d.leader in step with Raft.
func (d *Detector) follow(now int64) {
	r := d.replica.Raft()
	if r == nil {
		return
	}
	term := r.CurrentTerm()
	addr, id := r.LeaderWithID()
	if r.CurrentTerm() != term {
		return
	}
	// A node that has just started must not be blind to silence until its first regular poll.
	if _, polled := d.peers.PolledMember(id); id != "" && !polled && r.State() == raft.Follower && d.polledIn != term {
		d.polledIn = term
		d.askForPoll()
	}
	watch := id != "" && r.State() == raft.Follower && d.Enabled(id)
	if l := d.leader; l != nil && (!watch || l.id != id || l.term != term) {
		d.failover.silentTerm.Store(0)
		d.setOverdue(false)
		d.leader, d.former, l.replaced = nil, l, now
	}
	if watch && d.leader == nil {
		d.leader = &watchedLeader{id: id, addr: string(addr), term: term, silence: newSilence(d.Cfg.SilenceTimeout, now)}
	}
}

// Enabled reports whether leader answers pings and no voter lacks the detector.
func (d *Detector) Enabled(leader raft.ServerID) bool {
	_, polled := d.peers.PolledMember(leader)
	return polled && d.failover.Enabled() && d.peers.VotersAgree(func(s *peerview.Status) bool { return s.DetectsSilence })
}

func (d *Detector) checkLeader(now int64) {
	l := d.leader
	before := l.silence.length
	silent := l.silence.observe(now, max(d.lease.LastHeard(), l.answered.Load()))
	if silent < before && int64(before) > d.longest.Load() {
		d.longest.Store(int64(before))
	}
	// An occasional ping keeps the connection ready, since a busy leader is slow to accept one.
	if silent >= d.Cfg.SilenceTimeout/5 || now-l.answered.Load() > int64(env.CheckEvery) {
		d.ping(l)
	}
	d.backoff.observe(now, silent)
	d.setOverdue(silent >= d.backoff.timeout()/3)
	suspected := d.failover.silentTerm.Load() == l.term
	switch {
	case silent >= d.backoff.timeout():
		d.failover.suspect(l.term)
		if !suspected {
			p, _ := d.peers.PolledMember(l.id)
			d.suspect = &peerview.Polled{Status: p.Status, Heard: now}
			d.Log.Warn("leader is silent", "leader", l.id, "term", l.term, "silence", silent.Round(time.Millisecond))
		}
	case suspected:
		d.failover.silentTerm.Store(0)
		d.suspectReturned(now, false)
	}
}

func (d *Detector) setOverdue(overdue bool) {
	if was := d.overdue.Swap(overdue); was && !overdue {
		d.lead.News.Announce() // for AwaitElection
	}
}

// checkFormer ends the calls that wait for a replaced leader, unless it is alive and can
// answer them. They would otherwise wait for their timeout while its successor serves.
func (d *Detector) checkFormer(now int64) {
	l := d.former
	switch answered := l.answered.Load(); {
	case answered > l.replaced:
		d.former = nil
	case l.silence.observe(now, answered) >= d.Cfg.SilenceTimeout:
		d.peers.Port.Abandon(l.addr)
		d.former = nil
	default:
		d.ping(l)
	}
}

// suspectReturned backs off unless the suspect has restarted, which shows that it had failed.
func (d *Detector) suspectReturned(now int64, restarted bool) {
	if d.suspect != nil && !restarted {
		d.backoff.raise(now)
		d.Log.Warn("silent leader is back; raising the silence timeout", "leader", d.suspect.Status.RaftID, "timeout", d.backoff.timeout())
	}
	d.suspect = nil
}

// ping sends a ping unless one is in flight. It does not block.
func (d *Detector) ping(l *watchedLeader) {
	if l.pinging.Swap(true) {
		return
	}
	d.Life.Go(func() {
		defer l.pinging.Store(false)
		if d.peers.Port.Ping(l.addr, d.pingTimeout()) {
			l.answered.Store(d.Clock.Boot())
		}
	})
}

func (d *Detector) pingTimeout() time.Duration { return max(d.Cfg.Heartbeat, d.backoff.timeout()) }

func (d *Detector) askForPoll() {
	select {
	case d.pollNow <- struct{}{}:
	default:
	}
}
