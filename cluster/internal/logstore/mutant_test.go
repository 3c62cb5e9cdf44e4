//go:build mutant

package logstore

import (
	"os"
	"path/filepath"
	"testing"

	"limitd/mutant"
)

func TestDefectOfTheLogsSyncShows(t *testing.T) {
	mutant.Choose("nosync")
	defer mutant.Choose("")
	s := openTestLog(t, t.TempDir(), func(error) {})
	db, unsynced := s.Backend.(*boltLog).db, 0
	for i := uint64(1); i <= 64; i++ {
		mustStore(t, s, entries(i, i))
		if db.NoSync {
			unsynced++
		}
	}
	if unsynced != 62 {
		t.Errorf("%d of 64 writes were not synced, want 62", unsynced)
	}
	f, err := os.Create(filepath.Join(t.TempDir(), "segment"))
	if err != nil {
		t.Fatal(err)
	}
	f.Close() // so a sync fails
	if err := (walFile{File: f}).Sync(); err != nil {
		t.Errorf("a segment of the wal is synced: %v", err)
	}
	mutant.Choose("")
	if err := (walFile{File: f}).Sync(); err == nil {
		t.Error("without the defect a segment is not synced either")
	}
}
