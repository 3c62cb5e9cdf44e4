package lab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/testutil/diskfault"
)

// CPU bounds the processor time of the node's processes, also of later ones.
func (n *node) CPU(share float64) error {
	if n.quota == nil {
		return n.l.Able(CPUQuota)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tight = share > 0 && share < 1
	return n.quota.bound(share)
}

func (n *node) PowerCut() error {
	if n.disk == nil {
		return n.l.Able(DiskFull)
	}
	return errors.Join(n.disk.Thaw(), n.disk.Cut(), n.Kill())
}

func (n *node) Fill(leave int64) error {
	if n.disk == nil {
		return n.l.Able(DiskFull)
	}
	return n.disk.Fill(leave)
}

func (n *node) Drain() error {
	if n.disk == nil {
		return n.l.Able(DiskFull)
	}
	return n.disk.Drain()
}

func (n *node) Stall(on bool) error {
	if n.disk == nil {
		return n.l.Able(DiskFull)
	}
	if !on {
		return n.disk.Thaw()
	}
	st, err := os.Stat(n.disk.Image)
	if err == nil {
		err = tellGuard("thaw", fmt.Sprint(st.Sys().(*syscall.Stat_t).Ino, " ", n.disk.Image))
	}
	if err != nil {
		return err
	}
	return n.disk.Freeze()
}

func (n *node) Inject(spec string) error {
	n.let()
	p := n.process()
	if spec == "" || p == nil {
		return nil
	}
	if err := n.l.Able(SlowDisk); err != nil {
		return err
	}
	undo, err := diskfault.Inject(p.PID(), n.raftLog(), spec)
	if err != nil {
		return err
	}
	n.mu.Lock()
	n.tracer = undo
	n.mu.Unlock()
	return nil
}

// raftLog is the file to which the node writes its log.
func (n *node) raftLog() string {
	segments, _ := osutil.Glob(filepath.Join(n.Data(), "raft.wal"), "*.wal") // in order; none: the other store
	if len(segments) > 0 {
		return segments[len(segments)-1]
	}
	return filepath.Join(n.Data(), "raft.db")
}

// let ends what Inject began.
func (n *node) let() {
	n.mu.Lock()
	undo := n.tracer
	n.tracer = nil
	n.mu.Unlock()
	if undo != nil {
		undo()
	}
}

func (n *node) JumpWall(d time.Duration) error {
	if n.clock == nil {
		return n.l.Able(WallTime)
	}
	return n.clock.jump(d)
}

func (n *node) DriftWall(rate float64) error {
	if n.clock == nil {
		return n.l.Able(WallTime)
	}
	n.clock.drift(rate)
	return nil
}
