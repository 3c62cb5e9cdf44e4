// Package formats lets nodes of different releases run in one cluster. Each node reports the newest entry and
// snapshot versions that it reads, and the leader writes what all members read. A member that has not reported
// since this node started counts as reading version 1. From version 3 on, the entry version never goes back. It is
// then the feature level, which also decides which record layouts, forwarded frames and operations may be used. A
// node that meets a newer format than it reads, as after a downgrade, stops before storing it.
package formats

import (
	"fmt"
	"io"
	"sync"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peerview"
	"limitd/cluster/internal/replica"
	"limitd/cluster/internal/transport"
	"limitd/fsm"
	"limitd/snapshot"
)

// Negotiator chooses the entry and snapshot versions that the members can read.
type Negotiator struct {
	*env.Env
	replica *replica.Replica
	peers   *peerview.View
	lead    *replica.LeaderState

	Reads Versions
}

// New returns a negotiator that reads all formats of this release.
func New(e *env.Env, rp *replica.Replica, lead *replica.LeaderState, peers *peerview.View) *Negotiator {
	return &Negotiator{Env: e, replica: rp, lead: lead, peers: peers, Reads: Own}
}

// Versions are the newest format versions that a node reads. It reads all earlier ones too.
type Versions struct{ Entry, Stream uint8 }

var (
	Own   = Versions{fsm.ReadsEntry, snapshot.Reads}
	First = Versions{1, 1}
)

func (v Versions) atMost(o Versions) Versions {
	return Versions{min(v.Entry, o.Entry), min(v.Stream, o.Stream)}
}

// reported returns the versions in a status. A node that reports none reads version 1.
func reported(s peerview.Status) Versions {
	return Versions{max(s.ReadsEntry, 1), max(s.ReadsStream, 1)}
}

// readsOf is what a member reads, as far as this node has heard.
func (fv *Negotiator) readsOf(id raft.ServerID) Versions {
	p, ok := fv.peers.PolledMember(id)
	if !ok {
		return First
	}
	return reported(p.Status)
}

// Writes returns the newest versions that all members read.
func (fv *Negotiator) Writes() Versions {
	w := fv.readBy(fv.replica.Configuration().Servers)
	w.Entry = max(w.Entry, fv.Level())
	if fv.Level() >= fsm.VersionTxn {
		w.Stream = max(w.Stream, snapshot.VersionRecords)
	}
	return w
}

// readBy returns the newest versions that this node and all of servers read.
func (fv *Negotiator) readBy(servers []raft.Server) Versions {
	w := fv.Reads
	for _, s := range servers {
		if s.ID != fv.replica.ServerID() {
			w = w.atMost(fv.readsOf(s.ID))
		}
	}
	return w
}

// TellVersions logs when a leader begins to write other versions. One goroutine calls it.
func (fv *Negotiator) TellVersions(told *Versions) {
	if w := fv.Writes(); fv.lead.Leading() && w != *told {
		if *told != (Versions{}) {
			fv.Log.Info("negotiated format versions changed", "entries_written_in", w.Entry, "snapshots_written_in", w.Stream)
		}
		*told = w
	}
}

// Unreadable returns an error if a joining node cannot read the entries in the log, or those that a leader may
// write. Snapshots do not matter, because each is sent in a version that its receiver reads.
func (fv *Negotiator) Unreadable(s peerview.Status) error {
	inUse, err := fv.replica.Logs.NewestVersion()
	if err != nil {
		return err
	}
	// Only a member known to be old holds the version down. An unreachable one may
	// have raised the level already.
	possible := fv.Reads.Entry
	for _, m := range fv.replica.Configuration().Servers {
		if p, ok := fv.peers.PolledMember(m.ID); ok {
			possible = min(possible, reported(p.Status).Entry)
		}
	}
	inUse = max(inUse, fv.Level(), possible)
	if reads := reported(s).Entry; reads < inUse {
		return fmt.Errorf("%s (limitd %s) reads entries up to version %d, but version %d is in use: run the same limitd version as the members, without a lower --feature-level",
			s.RaftID, s.Version, reads, inUse)
	}
	return nil
}

// FitStream sets the version of an outgoing snapshot to one that its receiver reads.
func (fv *Negotiator) FitStream(id raft.ServerID, req *raft.InstallSnapshotRequest, data io.Reader) error {
	rc, _ := data.(io.ReadCloser)
	r, ok := snapshot.FromReader(rc)
	if !ok {
		return fmt.Errorf("send snapshot to %s: unexpected reader type %T", id, data)
	}
	size, err := r.WriteVersion(fv.Reads.atMost(fv.readsOf(id)).Stream)
	req.Size = size
	return err
}

// Level is the adopted feature level, as far as this node supports it.
func (fv *Negotiator) Level() uint8 { return min(fv.replica.Logs.Level.Get(), fv.Reads.Entry) }

// EntryVersion returns the entry version that all members are known to read.
func (fv *Negotiator) EntryVersion() uint8 {
	if level := fv.Level(); level != 0 {
		return level
	}
	servers := fv.replica.Configuration().Servers
	if len(servers) == 0 {
		return First.Entry
	}
	return min(fv.readBy(servers).Entry, fsm.VersionTxn-1)
}

// AdoptLevel raises the level on the leader if all members read a higher one, and
// reports whether it did. The configuration must be committed: the removal of the
// last old member could otherwise be rolled back.
func (fv *Negotiator) AdoptLevel() bool {
	before := fv.Level()
	if before == fv.Reads.Entry {
		return false
	}
	if all := fv.Writes().Entry; all > before && all >= fsm.VersionTxn {
		if c, committed := fv.replica.NewestConfiguration(); committed {
			fv.replica.Logs.Level.Raise(min(all, fv.readBy(c.Servers).Entry))
		}
	}
	return fv.Level() > before
}

// AdoptFirstLevel sets the level before raft starts, if this node bootstraps a
// cluster with the configuration first or is its only member.
func (fv *Negotiator) AdoptFirstLevel(first *raft.Configuration) {
	if first != nil {
		fv.replica.Logs.Level.Raise(fv.readBy(first.Servers).Entry)
	} else if s := fv.replica.Stored.Servers; len(s) == 1 && s[0].ID == fv.replica.ServerID() {
		fv.replica.Logs.Level.Raise(fv.Reads.Entry)
	}
}

// LearnLevel takes over the level that a node of this cluster reports.
func (fv *Negotiator) LearnLevel(s *peerview.Status) {
	if s.Level <= fv.Level() {
		return
	}
	if member, _ := s.Lists(fv.replica.RaftID); member || s.IsOf(fv.replica.Lineage()) {
		fv.replica.Logs.Level.Raise(s.Level)
	}
}

// WithSenderLevel asks the sender of a snapshot for the level before the first byte
// is read, because the stream does not carry it. If the sender does not answer, the
// next entry or status poll supplies the level.
func (fv *Negotiator) WithSenderLevel(sender string, stream io.Reader) io.Reader {
	if fv.Level() == fv.Reads.Entry {
		return stream
	}
	ask := sync.OnceFunc(func() { _, _ = fv.peers.AskAndNote(sender, fv.Cfg.Heartbeat) })
	return transport.ReaderFunc(func(p []byte) (int, error) {
		ask()
		return stream.Read(p)
	})
}

// ElectsEarly reports whether early elections are safe. Below feature level 3, the old or
// the next leader may run a release that does not know the exclusive lease.
func (fv *Negotiator) ElectsEarly() bool { return fv.Level() >= fsm.VersionTxn }
