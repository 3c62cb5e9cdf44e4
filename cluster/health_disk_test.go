package cluster

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/peerview"
	"limitd/fsm"
	"limitd/internal/testutil/diskfault"
	"limitd/internal/testutil/testenv"
)

// One that is away and one that fills up are a majority of three.
func TestVotersThatDoNotAnswerCountAsLostWithThoseThatFillUp(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		a, b := c.others(l)[0], c.others(l)[1]
		a.Close()
		b.Close()
		for _, tt := range []struct {
			aLow, aGone, bLow, bGone bool
			want                     bool
		}{
			{},
			{aGone: true},
			{aLow: true},
			{aLow: true, aGone: true}, // it has stopped, full
			{aLow: true, bGone: true, want: true},
			{aLow: true, bLow: true, want: true},
			{aLow: true, aGone: true, bLow: true, want: true},
		} {
			ofA, ofB := peerview.Status{RaftID: a.replica.RaftID, DiskLow: tt.aLow}, peerview.Status{RaftID: b.replica.RaftID, DiskLow: tt.bLow}
			l.peers.NotePolled(ofA)
			l.peers.NotePolled(ofB)
			time.Sleep(peerview.Unheard + 1)
			if !tt.aGone {
				l.peers.NotePolled(ofA)
			}
			if !tt.bGone {
				l.peers.NotePolled(ofB)
			}
			l.health.judgeDisks()
			if got := l.DiskLow(); got != tt.want {
				t.Errorf("%+v: charges are refused: %v", tt, got)
			}
		}
	})
}

// logged is what a node logged.
type logged struct{ testenv.Output }

// line says whether one line has all the words.
func (l *logged) line(words ...string) bool {
lines:
	for line := range strings.Lines(l.String()) {
		for _, w := range words {
			if !strings.Contains(line, w) {
				continue lines
			}
		}
		return true
	}
	return false
}

// A follower that is far behind needs room for a second snapshot file. Until there
// is, it lives with what it has, and leaves nothing behind of its attempts.
func TestInstallOnAFullDiskSucceedsWhenThereIsRoom(t *testing.T) {
	testenv.Large(t)
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := newTestCluster(t, 3, func(cfg *Config) { cfg.TrailingBytes = 1 })
		victim := c.nodes[2]
		victim.cfg.LogStore = StoreBolt // the other one needs room at each start
		victim.cfg.DataDir = diskfault.Small(t, 32<<20)
		var said logged
		victim.cfg.Logger = slog.New(slog.NewTextHandler(&said, nil))
		for _, n := range c.nodes {
			c.start(n)
		}
		put(t, c.leader(), "before")
		c.converge()
		behind := victim.Status().LogLast
		victim.Close()
		patiently(t, "a file of some pages", func() bool { return tryMany(c.leader(victim), 0, 2*logstore.MinTrailing, time.Hour) == fsm.Applied })
		patiently(t, "the logs to be cut down", func() bool { // of whoever may lead
			compact(c.leader(victim))
			cut := true
			for _, n := range c.others(victim) {
				n.compactor.takeSnapshot(n.replica.Raft())
				cut = cut && n.Status().LogFirst > behind+1
			}
			return cut
		})

		filler := diskfault.FillSmall(t, victim.cfg.DataDir, 64<<10)
		c.start(victim)
		patiently(t, "the node to say that the snapshot finds no room", func() bool {
			return said.line("snapshot.new", "no space left on device")
		})
		put(t, c.leader(victim), "meanwhile")
		if err := victim.fatalReason(); err != nil {
			t.Fatal("it stopped: ", err)
		}
		if err := os.Remove(filler); err != nil {
			t.Fatal(err)
		}
		patiently(t, "it to get what was committed", func() bool { return has(victim, "meanwhile") }) // raft waits longer after each attempt that failed, up to 10 s
		c.converge()
		if _, err := os.Stat(filepath.Join(victim.cfg.DataDir, "snapshot.new")); !os.IsNotExist(err) {
			t.Errorf("the attempts left something behind: %v", err)
		}
	})
}

// A full disk of the leader need not stop what the others can keep.
func TestLeaderWhoseDiskIsLowHandsOverToTheOneWithTheMostRoom(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := startTestCluster(t, 3)
		l := c.leader()
		put(t, l, "before")
		a, b := c.others(l)[0], c.others(l)[1]
		for _, tn := range c.nodes {
			eventually(t, tn.cfg.ID+" to have it", func() bool { return has(tn, "before") })
		}
		eventually(t, "the leader to hear of both", func() bool {
			_, ofA := l.peers.PolledPeer(a.cfg.ID)
			_, ofB := l.peers.PolledPeer(b.cfg.ID)
			return ofA && ofB
		})
		eventually(t, a.cfg.ID+" to have the most room", func() bool {
			for id, free := range map[string]int64{a.cfg.ID: 1 << 50, b.cfg.ID: 1 << 51} {
				p, _ := l.peers.PolledPeer(id)
				p.Status.DiskFree, p.Status.DiskLow = free, id == b.cfg.ID // b has more, and not enough
				l.peers.NotePolled(p.Status)
			}
			got := l.health.roomiest()
			if got == b.replica.RaftID {
				t.Fatalf("%s has too little room", got)
			}
			return got == a.replica.RaftID
		})
		eventually(t, "another node to lead", func() bool {
			l.health.diskLow.Store(true)
			l.health.leadElsewhere()
			return !l.Leading() && (a.Leading() || b.Leading())
		})
		put(t, c.leader(l), "after")
	})
}
