package leadership

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
)

// A non-voter admits calls before the leader has recorded them, so it needs the quorum for a
// moment longer. A stopping voter therefore sends its notice to the non-voters too, and each
// decides for itself whether that voter has to wait. The leader cannot decide for them, because
// it changes while all nodes stop.

// AwaitNonVoters tells the non-voters that this voter is about to stop, and waits until they no longer need it.
func (nt *Notices) AwaitNonVoters() {
	if !nt.replica.Votes() || nt.replica.Raft() == nil {
		return
	}
	var told sync.WaitGroup
	for _, s := range nt.replica.Configuration().Servers {
		if s.Suffrage != raft.Voter && !nt.replica.IsSpare(s) {
			told.Go(func() { nt.send(nt.replica.AddressOf(s), notice{Stops: true}, 2*nt.Cfg.Heartbeat) })
		}
	}
	told.Wait()
}

// OnLosingQuorum sets what a non-voter does before it lets a voter stop that the quorum needs.
func (nt *Notices) OnLosingQuorum(flush func(timeout time.Duration)) { nt.flush.Store(&flush) }

// releaseVoter returns when this non-voter no longer needs a voter that has announced its stop.
func (nt *Notices) releaseVoter(stops raft.ServerID, timeout time.Duration) {
	flush := nt.flush.Load()
	if flush == nil || nt.quorumRunsWithout(stops) {
		return
	}
	// The voter may wait two heartbeat timeouts for other non-voters and one for the leader.
	// This node's read lease can last for two more.
	nt.quorumUntil.Store(nt.Clock.Boot() + 5*int64(nt.Cfg.Heartbeat))
	(*flush)(timeout)
}

// quorumRunsWithout records that a voter's process stops, and reports whether a quorum of other
// processes answers. It asks them now, because the last poll may predate a crash or a restart.
func (nt *Notices) quorumRunsWithout(stops raft.ServerID) bool {
	all := replica.Voters(nt.replica.Configuration().Servers)
	statuses := make([]peerview.Status, len(all))
	var asked sync.WaitGroup
	for i, s := range all {
		asked.Go(func() {
			statuses[i], _ = peerview.AskAnyone(nt.peers.Port, nt.replica.AddressOf(s), nt.Cfg.Heartbeat/2) // empty without an answer
		})
	}
	asked.Wait()

	nt.mu.Lock()
	defer nt.mu.Unlock()
	if nt.stoppingProcess == nil {
		nt.stoppingProcess = map[raft.ServerID]int64{}
	}
	staying := 0
	for i, s := range all {
		answered := statuses[i].RaftID == string(s.ID)
		if s.ID == stops && !answered {
			return false // a later notice could not tell that this process is stopping
		}
		if s.ID == stops {
			nt.stoppingProcess[s.ID] = statuses[i].Started
		}
		if answered && nt.stoppingProcess[s.ID] != statuses[i].Started {
			staying++
		}
	}
	return staying > len(all)/2
}
