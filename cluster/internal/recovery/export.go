package recovery

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"limitd/cluster/internal/logstore"
	"limitd/fsm"
	"limitd/snapshot"
)

// Export returns a backup of a node that has just been closed, with all that its log holds. The file
// disappears when it is closed, and the node's own files stay as they are.
//
// It continues the node's state, because there may be no room for a second table. If the result
// differs from that state, as after Close has interrupted a snapshot, it reads the directory anew.
func Export(dataDir, raftID, store string, state *fsm.FSM) (*os.File, error) {
	lock, err := lockStopped(dataDir)
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	s := &survivor{dir: dataDir, store: store, state: state, Survey: Survey{RaftID: raftID}}
	if s.catchUp() == nil {
		if file, err := s.export(); err == nil {
			return file, nil
		}
	}
	s, err = readSurvivor(dataDir)
	if err != nil {
		return nil, err
	}
	return s.export()
}

func (s *survivor) export() (*os.File, error) {
	next, err := makeNext(s.dir)
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(next)
	if err := snapshot.CopyFile(s.dir, next); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if err := s.writeSnapshot(next, only(s.RaftID, ""), logstore.FirstWatermark(s.RaftID, s.LastIndex(), s.term)); err != nil {
		return nil, err
	}
	if err := s.compare(next); err != nil {
		return nil, err
	}
	copied, err := snapshot.OpenStore(next, snapshot.Options{})
	if err != nil {
		return nil, err
	}
	defer copied.Close()
	path := filepath.Join(next, "backup")
	if _, err := copied.SaveTo(path); err != nil {
		return nil, err
	}
	return os.Open(path)
}

// catchUp applies the entries that s.state lacks.
func (s *survivor) catchUp() error {
	var stored snapshot.Meta
	r, err := snapshot.OpenOffline(s.dir)
	if err == nil {
		stored = r.Meta()
		r.Close()
	} else if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, snapshot.ErrNoSnapshot) {
		return err
	}
	if stored.Last > s.state.State().Last {
		return errors.New("the node was still loading a snapshot")
	}
	s.SnapshotIndex = max(stored.Index, s.state.Applied())
	err = s.readLog(stored)
	s.Records = s.state.Count()
	s.LastTerm = max(s.LastTerm, s.term, stored.Term)
	return err
}
