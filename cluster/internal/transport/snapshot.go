package transport

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/logstore"
	"limitd/snapshot"
)

// InstallSnapshot implements raft.Transport: it sends a snapshot to a follower.
func (t *Transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	err := t.sendSnapshot(id, target, req, resp, data)
	if c, ok := data.(io.Closer); ok && err != nil {
		c.Close() // the wait may be long, and an open reader pins the snapshot file
	}
	t.paceRetry(id, target, req.Term, err)
	return err
}

func (t *Transport) sendSnapshot(id raft.ServerID, target raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.Severed(id); err != nil {
		return err
	}
	if err := t.Formats.FitStream(id, req, data); err != nil {
		return err
	}
	defer t.HoldLog(id, req.LastLogIndex)()
	if f := t.Slow.Load(); f != nil {
		data = (*f)(data)
	}
	return t.NetworkTransport.InstallSnapshot(id, t.Replica.Route(id, target), req, resp, data)
}

// WatchInstall tracks the progress of a snapshot that arrives. Raft's main loop answers nothing during an install,
// and the watchdog must not mistake that for a hang. After the last byte, the snapshot store reports the further
// progress.
func (t *Transport) WatchInstall(rpc raft.RPC) raft.RPC {
	outer := rpc.RespChan
	body := t.takeIn(rpc.Reader)
	inner := make(chan raft.RPCResponse, 1)
	rpc.Reader, rpc.RespChan = body, inner
	go func() {
		defer t.bodies.Delete(body)
		var resp raft.RPCResponse
		select {
		case resp = <-inner:
		case <-t.Life.Stopping():
			body.giveUp.CloseWithError(env.ErrClosed)
			select {
			case resp = <-inner:
			case <-t.done:
				return
			}
		}
		t.installs.Add(-1)
		if errors.Is(resp.Error, snapshot.ErrVersion) {
			t.Life.Fatal(datadir.WrapVersion(fmt.Errorf("snapshot from the leader: %w", resp.Error)))
		}
		<-body.left // unread bytes must not be taken for the next request
		outer <- resp
	}()
	return rpc
}

// Moved records that an install has made progress.
func (t *Transport) Moved() { t.progress.Store(t.Clock.Boot()) }

// InstallProgress reports whether a snapshot is being installed, and the boot time of its latest step.
func (t *Transport) InstallProgress() (installing bool, at int64) {
	return t.installs.Load() != 0, t.progress.Load()
}

// body is an incoming snapshot. It reaches Raft's main loop through a pipe, so that closing the pipe frees the
// loop from a stalled sender.
type body struct {
	*io.PipeReader
	giveUp *io.PipeWriter // closed with an error: that is what raft reads
	waits  atomic.Int64   // boot time at which the pending read began, or logstore.Idle
	left   chan struct{}  // closed when nobody reads from the connection any more
}

// takeIn begins to read a body.
func (t *Transport) takeIn(from io.Reader) *body {
	r, w := io.Pipe()
	b := &body{PipeReader: r, giveUp: w, left: make(chan struct{})}
	b.waits.Store(logstore.Idle)
	t.Moved()
	t.installs.Add(1)
	t.bodies.Store(b, true)
	arriving := ReaderFunc(func(p []byte) (int, error) {
		b.waits.Store(t.Clock.Boot())
		n, err := from.Read(p)
		b.waits.Store(logstore.Idle)
		if n > 0 {
			t.Moved()
		}
		return n, err
	})
	go func() {
		defer close(b.left)
		_, err := io.Copy(w, arriving)
		w.CloseWithError(err)
		io.Copy(io.Discard, from) // what comes next on the connection must not be taken for a request
	}()
	return b
}

// ReaderFunc is a function that implements io.Reader.
type ReaderFunc func([]byte) (int, error)

func (f ReaderFunc) Read(p []byte) (int, error) { return f(p) }

var errSenderStalls = errors.New("stalled snapshot transfer aborted for an election")

// freeLoop aborts an incoming snapshot that has stalled for a heartbeat timeout. It is called when a candidate or
// a new leader sends a request: the snapshot's sender may be dead, and this node's vote may be needed.
func (t *Transport) freeLoop() {
	limit := t.Clock.Boot() - int64(t.Heartbeat)
	t.bodies.Range(func(b, _ any) bool {
		if b := b.(*body); b.waits.Load() < limit {
			b.giveUp.CloseWithError(errSenderStalls)
		}
		return true
	})
}
