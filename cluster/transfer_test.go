package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/peerview"
	"limitd/fsm"
)

// votesAsked gives the requests for a vote that n gets for a successor of leader. One from the leader's own
// election may still be under way.
func votesAsked(t testing.TB, n, leader *testNode) <-chan raft.RequestVoteRequest {
	t.Helper()
	seen := make(chan raft.Observation, 64)
	eventually(t, n.cfg.ID+" to run raft", func() bool { return n.replica.Raft() != nil })
	r := n.replica.Raft()
	term := leader.replica.Raft().CurrentTerm()
	o := raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		req, ok := o.Data.(raft.RequestVoteRequest)
		return ok && req.Term > term
	})
	r.RegisterObserver(o)
	t.Cleanup(func() {
		r.DeregisterObserver(o)
		close(seen)
	})
	asked := make(chan raft.RequestVoteRequest, 64)
	go func() {
		defer close(asked)
		for o := range seen {
			asked <- o.Data.(raft.RequestVoteRequest)
		}
	}()
	return asked
}

// Silence alone would leave clients without a leader for up to four heartbeat timeouts.
func TestLeaderWhoseDiskHangsHandsOver(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, disks := startBreakableCluster(t, func(cfg *Config) { cfg.Heartbeat, cfg.Election, cfg.Lease = time.Second, time.Second, time.Second })
		l := c.leader()
		put(t, l, "before")
		asked := make(chan raft.RequestVoteRequest, 64)
		for _, n := range c.others(l) {
			votes := votesAsked(t, n, l)
			go func() { asked <- <-votes }()
		}
		release := disks[l].holdWrites()
		defer release()
		go tryPut(l, "stuck")
		next := c.leader(l)
		if req := <-asked; !req.LeadershipTransfer {
			t.Error("the others elected by themselves: nobody handed over to them")
		}
		put(t, next, "after")
		if _, err := peerview.AskStatus(next.peers.Port, l.env.Self().Peer, testPatience); err != nil {
			t.Fatalf("its peers' questions wait for its disk, and their calls behind them: %v", err)
		}
		if s := l.Status(); s.LogLast == 0 {
			t.Errorf("it says nothing of its log: %+v", s)
		}
		if l.Leading() {
			t.Error("the node with the stuck disk would still decide")
		}
		eventually(t, "the node with the stuck disk to send its clients' calls to who leads now", func() bool {
			id, _ := l.peers.Leader()
			return id == next.replica.ServerID()
		})
		if _, ok := l.Touch(); ok {
			t.Error("the node with the stuck disk still answers from its state")
		}
		committed := has(next, "stuck") // if it was sent before the write
		release()
		c.converge()
		if has(l, "stuck") != committed {
			t.Error("the outcome of the stalled entry changed after a later one was committed")
		}
	})
}

// The others need not wait for heartbeats that will not come.
func TestLeaderThatStopsItselfHandsOver(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, disks := startBreakableCluster(t, func(cfg *Config) { cfg.Heartbeat, cfg.Election, cfg.Lease = time.Second, time.Second, time.Second })
		l := c.leader()
		put(t, l, "before")
		asked := make(chan raft.RequestVoteRequest, 64)
		for _, n := range c.others(l) {
			votes := votesAsked(t, n, l)
			go func() { asked <- <-votes }()
		}
		disks[l].failWrites(unix.EIO)
		tryPut(l, "lost")
		put(t, c.leader(l), "after")
		if req := <-asked; !req.LeadershipTransfer {
			t.Error("the others elected by themselves: nobody handed over to them")
		}
	})
}

// The successor's disk may be the same one. Then nobody leads, and nothing is lost.
func TestLeadershipHandedToANodeWhoseDiskHangsToo(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, disks := startBreakableCluster(t)
		put(t, c.leader(), "before")
		releases := map[*testNode]func(){}
		for _, n := range c.nodes {
			releases[n] = disks[n].holdWrites()
			defer releases[n]()
		}
		hangs := func() (stuck []*testNode) {
			for _, n := range c.nodes {
				if n.replica.Stuck(n.clock.Boot()) {
					stuck = append(stuck, n)
				}
			}
			return stuck
		}
		eventually(t, "a leader that hangs", func() bool {
			for _, n := range c.nodes {
				go tryPut(n, "stuck") // who leads
			}
			return len(hangs()) > 0
		})
		first := hangs()[0]
		eventually(t, "a successor that hangs as well", func() bool { return len(hangs()) > 1 })
		for _, n := range c.others(first) {
			releases[n]()
		}
		put(t, c.leader(first), "after")
		releases[first]()
		c.converge()
		for _, n := range c.nodes {
			if err := n.fatalReason(); err != nil {
				t.Errorf("%s stopped: %v", n.cfg.ID, err)
			}
		}
	})
}

// When the disk answers again before anybody was told to lead, the node leads on.
func TestALeaderThatCannotHandOverLeadsOnWhenItsDiskAnswers(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[0]
		disk := c.startBreakable(n)
		put(t, n, "before")
		release := disk.holdWrites()
		defer release()
		outcome := make(chan fsm.Outcome, 1)
		go func() { _, o := tryPut(n, "stuck"); outcome <- o }()
		eventually(t, "the node to cease to lead", func() bool { return !n.Leading() })
		n.health.cede(new(int64)) // there is nobody
		release()
		if o := <-outcome; o != fsm.Applied {
			t.Errorf("the batch that was stuck is %v, want applied", o)
		}
		put(t, n, "after")
		eventually(t, "it to answer from its state again", func() bool { _, ok := n.Touch(); return ok })
	})
}

func TestANodeWhoseDiskHangsCanBeClosed(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n := c.nodes[0]
		disk := c.startBreakable(n)
		put(t, n, "before")
		release := disk.holdWrites()
		defer release()
		n.life.Go(func() { disk.write() }) // a chore that writes, too
		go tryPut(n, "stuck")
		eventually(t, "a write to be under way", func() bool { return n.disk.Writing.Load() != logstore.Idle })
		begun := time.Now()
		err := n.Close()
		if took := time.Since(begun); err == nil || took > 3*shutdownTime {
			t.Errorf("closed after %s: %v", took, err)
		}
	})
}

func TestOrderToLeadIsTheBeginningOfARest(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		put(t, l, "before")
		eventually(t, "a successor", func() bool { _, err := l.transfers.Successor(""); return err == nil })
		inTouch(t, l)
		_, answer, err := l.transfers.Pass()
		if err != nil {
			t.Fatal(err)
		}
		if l.transfers.Rest() == 0 {
			t.Error("the next one may follow at once")
		}
		if l.lease.InTouch() {
			t.Error("what was acknowledged before still counts")
		}
		<-answer
	})
}

// Voters whose disks share one that is slow would pass the leadership round, faster than
// anything is written.
func TestLeadershipIsNotHandedOnAtOnce(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c, disks := startBreakableCluster(t, func(cfg *Config) { cfg.Election = 10 * testHeartbeat }) // for a long rest
		l := c.leader()
		c.change(l, Change{Op: ChangeTransfer})
		c.change(c.leader(l), Change{Op: ChangeTransfer, ID: l.cfg.ID})
		eventually(t, "it to lead again", l.Leading)
		asked := make(chan raft.RequestVoteRequest, 64)
		for _, n := range c.others(l) {
			votes := votesAsked(t, n, l)
			go func() { asked <- <-votes }()
		}
		release := disks[l].holdWrites()
		defer release()
		go tryPut(l, "stuck")
		put(t, c.leader(l), "after")
		if req := <-asked; req.LeadershipTransfer {
			t.Error("it was handed over again")
		}
	})
}
