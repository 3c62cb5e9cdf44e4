//go:build e2e

package storage

import (
	"os"
	"path/filepath"
	"testing"
)

// TestThePowerCutOfThisTestLosesWhatWasNotSynced: a cut that lost nothing would
// prove nothing.
func TestThePowerCutOfThisTestLosesWhatWasNotSynced(t *testing.T) {
	t.Parallel()
	d := newDisk(t, "")
	write := func(name string, sync bool) {
		f, err := os.Create(filepath.Join(d.Mount, name))
		if err == nil {
			_, err = f.WriteString("kept?")
		}
		if err == nil && sync {
			err = f.Sync()
		}
		if err == nil {
			err = f.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	write("synced", true)
	write("not synced", false)
	d.cut()
	d.back()
	if b, err := os.ReadFile(filepath.Join(d.Mount, "synced")); string(b) != "kept?" {
		t.Errorf("what was synced is lost: %q, %v", b, err)
	}
	if b, _ := os.ReadFile(filepath.Join(d.Mount, "not synced")); string(b) == "kept?" {
		t.Error("what was not synced survived")
	}
}

// TestPowerCutOfAllNodesKeepsEveryAnsweredAdmission cuts the power of all three
// at once, right after a reply and under load, and does the sum.
func TestPowerCutOfAllNodesKeepsEveryAnsweredAdmission(t *testing.T) {
	t.Parallel()
	powerCuts(t, "")
}
