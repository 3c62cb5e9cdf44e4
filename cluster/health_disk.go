package cluster

import (
	"fmt"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/logstore"
	"limitd/cluster/internal/peerview"
)

// A full disk stops a node: what cannot be written cannot be promised. So that not
// all of them fill up together, charges are refused while little is left on the
// leader's disk, or on the disks of so many voters that a majority would be lost. A
// leader whose disk is the only one hands over to a voter that has room. One
// follower that fills up stops alone, and the others go on without it.

// checkDisk looks at the free space of the data directory. Once it was low, an
// eighth more must be free before it counts as enough again.
func (hl *health) checkDisk() {
	var st unix.Statfs_t
	if err := unix.Statfs(hl.Cfg.DataDir, &st); err != nil {
		hl.Log.Warn("failed to read free disk space", "error", fmt.Errorf("statfs %s: %w", hl.Cfg.DataDir, err))
		return
	}
	free := int64(st.Bavail) * int64(st.Bsize)
	hl.diskFree.Store(free)
	floor := hl.Cfg.MinFreeDisk
	if hl.replica.Logs.Kind == StoreWal {
		floor += logstore.SegmentSize // so that the next one finds room, and the node need not stop
	}
	was := hl.diskLow.Load()
	if was {
		floor += floor / 8
	}
	low := free < floor
	hl.diskLow.Store(low)
	switch {
	case low && !was:
		hl.Log.Warn("disk is nearly full; free some space, or this node will stop when it fills up",
			"directory", hl.Cfg.DataDir, "free", free, "limits.min_free_disk", hl.Cfg.MinFreeDisk)
	case was && !low:
		hl.Log.Info("disk space recovered", "directory", hl.Cfg.DataDir, "free", free)
	}
}

// judgeDisks finds out whether a majority of the voters would be lost with those
// that have little disk left. Voters that do not answer are lost already.
func (hl *health) judgeDisks() {
	boot := hl.Clock.Boot()
	voters, low, gone := 0, 0, 0
	for _, s := range hl.replica.Configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID == hl.replica.ServerID() {
			if hl.diskLow.Load() {
				low++
			}
			continue
		}
		switch p, ok := hl.peers.PolledPeer(datadir.NodeID(string(s.ID))); {
		case ok && p.Status.DiskLow: // also of one that has stopped since
			low++
		case !ok || boot-p.Heard > int64(peerview.Unheard):
			gone++
		}
	}
	lost := low > 0 && voters-low-gone < voters/2+1
	if lost != hl.votersLow.Swap(lost) && hl.lead.Leading() {
		hl.Log.Warn("quorum disk space changed; charges are refused while nearly full disks put the quorum at risk",
			"refused", lost, "voters", voters, "low", low, "unreachable", gone)
	}
}

// leadElsewhere hands over from a leader whose disk is nearly full to the voter with
// the most room: the cluster need not refuse what the others could keep.
func (hl *health) leadElsewhere() {
	if !hl.diskLow.Load() || hl.votersLow.Load() || !hl.lead.Leading() || hl.transfers.Rest() > 0 {
		return
	}
	to := hl.roomiest()
	if to == "" {
		return
	}
	hl.Life.Go(func() {
		err := hl.transfers.HandOver(to)
		if hl.Life.IsStopping() {
			return
		}
		if err != nil {
			hl.Log.Warn("disk is nearly full; leadership transfer failed", "to", datadir.NodeID(to), "error", err)
			return
		}
		hl.Log.Warn("disk is nearly full; transferred leadership", "to", datadir.NodeID(to))
	})
}

// roomiest is the raft id of the other voter that has the most free disk, and enough of
// it; "": none that could take over.
func (hl *health) roomiest() (raftID string) {
	boot, most := hl.Clock.Boot(), int64(-1)
	for _, s := range hl.replica.Configuration().Servers {
		if s.Suffrage != raft.Voter || s.ID == hl.replica.ServerID() {
			continue
		}
		if _, err := hl.transfers.Successor(string(s.ID)); err != nil {
			continue
		}
		p, ok := hl.peers.PolledPeer(datadir.NodeID(string(s.ID)))
		room := p.Status.DiskFree
		if p.Status.Slow {
			room = 0 // the last choice
		}
		if ok && boot-p.Heard <= int64(peerview.Unheard) && !p.Status.DiskLow && room > most {
			raftID, most = string(s.ID), room
		}
	}
	return raftID
}

// refusesCharges implements [Node.DiskLow].
func (hl *health) refusesCharges() bool { return hl.diskLow.Load() || hl.votersLow.Load() }
