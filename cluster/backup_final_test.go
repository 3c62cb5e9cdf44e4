package cluster

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"limitd/internal/testutil/testenv"
	"limitd/snapshot"
)

// loseChanges makes the state forget what has changed since its last snapshot, as when Close interrupts one.
func loseChanges(t *testing.T, n *Node) {
	elsewhere, err := snapshot.OpenStore(t.TempDir(), snapshot.Options{})
	testenv.Must(t, err)
	defer elsewhere.Close()
	sink, err := elsewhere.Create(raft.SnapshotVersionMax, n.FSM().Applied(), n.LastTerm(), raft.Configuration{}, 1, nil)
	testenv.Must(t, err)
	changes, err := n.FSM().Snapshot()
	testenv.Must(t, err)
	defer changes.Release()
	testenv.Must(t, errors.Join(changes.Persist(sink), sink.Close()))
}

func TestFinalBackupHasTheWholeLog(t *testing.T) {
	for _, after := range []string{"a call", "a snapshot", "an interrupted snapshot", "a restart without a quorum"} {
		runVirtual(t, "after "+after, func(t *testing.T) {
			f := startFleet(t)
			last := f.leader()
			if after == "a snapshot" {
				_, err := last.SaveSnapshot()
				testenv.Must(t, err)
			}
			for _, tn := range f.nodes {
				tn.Close()
			}
			switch after {
			case "an interrupted snapshot":
				loseChanges(t, last.Node)
			case "a restart without a quorum":
				f.restart(last)
				last.Close()
			}
			backup, err := last.OpenFinalBackup()
			testenv.Must(t, err)
			defer backup.Close()
			if last.LastTerm() == 0 {
				t.Error("the closed node has no term")
			}
			restored := newFleet(t, 3)
			testenv.Must(t, restored.nodes[0].Init(backup))
			if !has(restored.leader(), "kept") {
				t.Error("the record is missing")
			}
		})
	}
}
