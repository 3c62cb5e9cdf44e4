//go:build mutant

package logstore

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"limitd/mutant"
)

func TestDefectOfTheLogsSyncShows(t *testing.T) {
	mutant.Choose("nosync")
	defer mutant.Choose("")
	s := openTestLog(t, t.TempDir(), func(error) {})
	mustStore(t, s, entries(1, 1))
	if db := reflect.ValueOf(s.Backend.(*boltLog).writer.db).Elem().FieldByName("conn").Elem(); !db.FieldByName("NoSync").Bool() {
		t.Error("appends to raft.db are synced")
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
