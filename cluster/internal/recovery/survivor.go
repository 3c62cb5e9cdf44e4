package recovery

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/logstore"
	"limitd/fsm"
	"limitd/internal/base/osutil"
	"limitd/snapshot"
)

const snapshotName = snapshot.FileName

// survivor is a stopped node, and the state that its snapshot and all of its log
// make, committed or not.
type survivor struct {
	Survey
	dir   string
	store string // that keeps its log
	state *fsm.FSM
	term  uint64 // the newest that the node knew of

	servers []raft.Server // of the newest configuration
}

// readSurvivor reads a data directory and writes nothing. An error names the file
// that cannot be used, and what is left to do.
func readSurvivor(dir string) (*survivor, error) {
	s := &survivor{dir: dir, state: fsm.New(nil)}
	var err error
	if s.store, _, err = logstore.KindOf(dir); err != nil {
		return nil, err
	}
	s.store = cmp.Or(s.store, logstore.Default)
	if s.RaftID, err = readIdentity(dir); err != nil {
		return nil, err
	}
	s.ID = datadir.NodeID(s.RaftID)
	snap, err := s.readSnapshot()
	if err != nil {
		return nil, err
	}
	if err := s.readLog(snap); err != nil {
		return nil, err
	}
	st := s.state.State()
	if st.ClusterID == [16]byte{} {
		return nil, fmt.Errorf("data directory %s: node %s has no cluster state, so there is nothing to recover: %s", dir, s.ID, otherSource)
	}
	s.ClusterID, s.Generation = hex.EncodeToString(st.ClusterID[:]), st.Generation
	s.Last, s.Time = st.Last, st.T
	s.CommittedAtLeast = max(s.CommittedAtLeast, s.SnapshotIndex)
	s.Uncertain = s.LastIndex() - s.CommittedAtLeast
	s.Records = s.state.Count()
	s.term = max(s.term, s.LastTerm)
	return s, nil
}

// readIdentity is the raft id of the node whose directory it is.
func readIdentity(dir string) (string, error) {
	path := filepath.Join(dir, datadir.IdentityFile)
	b, err := os.ReadFile(path)
	if osutil.IsResourceError(err) {
		return "", err
	}
	if err != nil {
		return "", fmt.Errorf("%w: cannot tell which node this is; restore the file, or %s", err, otherSource)
	}
	raftID, err := datadir.ParseIdentity(b)
	if err != nil {
		return "", fmt.Errorf("%s: %w: restore it, or %s", path, err, otherSource)
	}
	return raftID, nil
}

// readSnapshot loads the snapshot, if there is one.
func (s *survivor) readSnapshot() (m snapshot.Meta, err error) {
	r, err := snapshot.OpenOffline(s.dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, snapshot.ErrNoSnapshot) {
		return m, nil // the log must reach back to the first entry
	}
	if err == nil {
		defer r.Close()
		m = r.Meta()
		err = s.state.Restore(r)
	}
	if osutil.IsResourceError(err) {
		return m, err
	}
	if errors.Is(err, snapshot.ErrDamaged) {
		return m, fmt.Errorf("%w; if %s starts at the first entry, the snapshot is not needed: move it away and try again; otherwise %s", err, logstore.Path(s.dir, s.store), otherSource)
	}
	if err != nil {
		return m, fmt.Errorf("%w: %s", err, otherSource)
	}
	s.SnapshotIndex, s.LastTerm = m.Index, m.Term
	s.listServers(m.Configuration)
	return m, nil
}

func (s *survivor) listServers(c raft.Configuration) {
	s.servers, s.Voters, s.NonVoters = c.Servers, nil, nil
	s.Addresses = map[string]string{}
	for _, sv := range c.Servers {
		s.Addresses[string(sv.ID)] = string(sv.Address)
		if sv.Suffrage == raft.Voter {
			s.Voters = append(s.Voters, string(sv.ID))
		} else {
			s.NonVoters = append(s.NonVoters, string(sv.ID))
		}
	}
}

// leadsAlone says that the node needs nobody's vote, at the address of self.
func (s *survivor) leadsAlone(self Node) bool {
	i := slices.IndexFunc(s.servers, func(sv raft.Server) bool { return sv.Suffrage == raft.Voter })
	return len(s.Voters) == 1 && s.Voters[0] == s.RaftID && string(s.servers[i].Address) == self.Peer
}

// readLog checks the whole log and applies what comes after the snapshot.
func (s *survivor) readLog(snap snapshot.Meta) error {
	path := logstore.Path(s.dir, s.store)
	err := s.replay(snap)
	if err != nil && !osutil.IsResourceError(err) {
		if !errors.As(err, &datadir.UntrustedError{}) { // else it names the file
			err = fmt.Errorf("raft log %s cannot be used: %w", path, err)
		}
		return fmt.Errorf("%w; %s", err, otherSource)
	}
	return err
}

func (s *survivor) replay(snap snapshot.Meta) error {
	logs, err := logstore.OpenOffline(s.dir, s.store, s.RaftID)
	if err != nil {
		return err
	}
	defer logs.Close()
	s.term = logs.CurrentTerm()
	note, err := snapshot.ReadNote(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	path := filepath.Join(s.dir, snapshotName)
	if err := logs.CheckNote(path, note); err != nil {
		return err
	}
	if ok, err := logs.Continues(path, snap.Index, snap.Term); !ok {
		return err // nil for a log that a start would delete
	}
	if s.LogFirst, err = logs.FirstIndex(); err == nil {
		s.LogLast, err = logs.LastIndex()
	}
	for i := max(s.LogFirst, 1); i <= s.LogLast && err == nil; i++ {
		err = s.take(logs, i)
	}
	return err
}

// take reads and checks the entry at index i and applies it, unless it is in the
// snapshot.
func (s *survivor) take(logs *logstore.Store, i uint64) error {
	var l raft.Log
	if err := logs.Read(i, &l); err != nil {
		return err
	}
	if base, ok := fsm.EntryBase(l.Data); ok && l.Type == raft.LogCommand {
		s.CommittedAtLeast = max(s.CommittedAtLeast, base) // it was applied where this entry was decided
	}
	if i <= s.SnapshotIndex {
		return nil
	}
	s.LastTerm = l.Term
	switch l.Type {
	case raft.LogCommand:
		s.state.Apply(&l)
	case raft.LogConfiguration:
		c := raft.DecodeConfiguration(l.Data)
		s.listServers(c)
		s.state.StoreConfiguration(i, c)
	}
	return s.state.Halted()
}
