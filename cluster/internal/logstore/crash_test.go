//go:build failpoint

package logstore

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"limitd/snapshot"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/walfile"
)

// walPoints are where the first write to a wal may be killed.
var walPoints = []string{"wal.cleared", "wal.sealed", "wal.made", "wal.named"}

// writeToWal is the child: it opens the log in dir and writes.
func writeToWal(dir string) error {
	w, err := openWal(filepath.Join(dir, WalName), false)
	if err != nil {
		return err
	}
	w.segmentSize = 1 << 16
	return errors.Join(w.SetValues(Values{"key": []byte("value")}), w.Close())
}

// A start that is killed while it begins a new segment, behind a write that was
// interrupted, leaves a log that another start goes on with.
func TestACrashOfTheFirstWriteToAWal(t *testing.T) {
	for _, point := range walPoints {
		t.Run(point, func(t *testing.T) {
			dir := t.TempDir()
			s, w := smallWal(t, dir)
			w.segmentSize = 1 << 16
			mustStore(t, s, entries(1, 20))
			path := segmentsOf(t, dir)[0]
			torn := entries(21, 20+MaxAppend) // one write, of several sectors
			torn[0].Data = bytes.Repeat([]byte("x"), 2*sector)
			mustStore(t, s, torn)
			w.Close()
			b, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			clear(b[(walfile.DataEnd(b)/sector)*sector:])
			if err := os.WriteFile(path, b, 0o600); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				crashAt(t, point, dir, "wal")
				if err := readWal(dir, 20); err != nil {
					t.Fatal(err)
				}
				if point != "wal.made" {
					break // it is past this point now
				}
			}
			for next := uint64(21); next < 100; next += 20 {
				s, w := smallWal(t, dir)
				w.segmentSize = 1 << 16
				mustStore(t, s, entries(next, next+19))
				w.Close()
				if err := readWal(dir, next+19); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// TestCrashChild is the process that crashAt kills.
func TestCrashChild(t *testing.T) {
	action, dir, _ := strings.Cut(os.Getenv("LIMITD_CRASH_CHILD"), ":")
	if action == "" {
		return
	}
	copyBytes = 1
	var err error
	if to, ok := strings.CutPrefix(action, "migrate "); ok {
		_, err = Migrate(dir, to)
	} else if action == "start" {
		err = start(dir)
	} else if cut, ok := cuts[action]; ok {
		err = openTestLog(t, dir, nil).DeleteRange(cut.lo, cut.hi)
	} else {
		err = writeToWal(dir)
	}
	t.Fatal("the child survived:", err)
}

// crashAt runs the child and wants it to die at the point.
func crashAt(t *testing.T, point, dir, action string) {
	t.Helper()
	cmd := exec.Command(os.Args[0], "-test.run=^TestCrashChild$")
	cmd.Env = append(os.Environ(), "LIMITD_CRASH_CHILD="+action+":"+dir, "LIMITD_FAILPOINT="+point)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
		t.Fatalf("the child was not killed at %s: %v\n%s", point, err, out)
	}
}

func TestCrashHalfwayThroughAMigration(t *testing.T) {
	for from, to := range map[string]string{Bolt: Wal, Wal: Bolt} {
		dir := t.TempDir()
		s := openTestLogOf(t, dir, from, nil)
		mustStore(t, s, entries(1, 5))
		s.Close()
		crashAt(t, "migrate.batch=2", dir, "migrate "+to)
		if m, err := Migrate(dir, to); err != nil || m.From != from {
			t.Fatalf("%+v, %v", m, err)
		}
		s = openTestLogOf(t, dir, to, nil)
		wants(t, s, 1, 5)
	}
}

func TestEveryFailpointIsTested(t *testing.T) {
	tested := slices.Concat(walPoints, slices.Collect(maps.Keys(upgradePoints)), []string{"bolt.deleting"})
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	call := regexp.MustCompile(`\bFailpoint\("([^"]+)"\)`)
	for _, f := range files {
		if f == "migrate.go" {
			continue // tested with a running node in package cluster
		}
		src, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range call.FindAllStringSubmatch(string(src), -1) {
			if !slices.ContainsFunc(tested, func(p string) bool { return p == m[1] || strings.HasPrefix(p, m[1]+"=") }) {
				t.Error("nobody crashes at", m[1])
			}
		}
	}
}

// upgradePoints maps each crash point to whether the file still has format 2 there.
var upgradePoints = map[string]bool{
	"upgrade.created": true, "migrate.batch=2": true, "upgrade.copied": true, "upgrade.renamed": false, "bolt.opened": false,
}

func TestCrashDuringAnUpgrade(t *testing.T) {
	for _, kind := range Kinds {
		for point, legacy := range upgradePoints {
			if kind == Wal && point == "migrate.batch=2" {
				continue // meta.db has no entries
			}
			t.Run(kind+" "+point, func(t *testing.T) {
				dir, file := goldenDir(t, 2, kind)
				for range 3 {
					crashAt(t, point, dir, "start")
					wantGolden(t, dir, legacy)
					if point == "upgrade.renamed" {
						break
					}
				}
				must(t, start(dir))
				wantGolden(t, dir, false)
				if datadir.Exists(file + ".new") {
					t.Error("the temporary file is left")
				}
			})
		}
	}
}

func TestFailpointBadCopyDoesNotReplaceTheLog(t *testing.T) {
	defer func() { snapshot.OnFailpoint = nil }()
	for name, spoil := range map[string]func(*boltLog) error{
		"value":  func(b *boltLog) error { return b.SetValues(Values{currentTermKey: indexKey(1)}) },
		"bounds": func(b *boltLog) error { return b.DeleteRange(60, 60) },
		"entry":  func(b *boltLog) error { return errors.Join(b.DeleteRange(60, 60), b.StoreLogs(bigEntry(60, 1))) },
		"pages":  func(b *boltLog) error { return errors.Join(b.Close(), os.Truncate(b.path, 8192)) },
	} {
		dir, file := goldenDir(t, 2, Bolt)
		snapshot.OnFailpoint = func(point string) {
			if point == "upgrade.copied" {
				b, err := openBoltLog(file+".new", false)
				must(t, err)
				must(t, errors.Join(spoil(b), b.Close()))
			}
		}
		if err := start(dir); err == nil || errors.Is(err, snapshot.ErrDamaged) || errors.As(err, &datadir.UntrustedError{}) {
			t.Errorf("%s: %v", name, err)
		}
		wantGolden(t, dir, true)
	}
}

// cuts are deletions from the golden log, and the first and next index afterwards.
var cuts = map[string]struct{ lo, hi, first, next uint64 }{"prefix": {11, 30, 31, 61}, "suffix": {41, 60, 11, 41}, "all": {11, 60, 20, 20}}

func TestCrashBetweenTheTallyAndTheDeletion(t *testing.T) {
	for name, cut := range cuts {
		dir, file := goldenDir(t, 3, Bolt)
		crashAt(t, "bolt.deleting", dir, name)
		s := openTestLog(t, dir, nil)
		must(t, errors.Join(s.StoreLogs(entries(cut.next, cut.next)), s.Close()))
		s = openTestLog(t, dir, nil)
		wants(t, s, cut.first, cut.next)
		must(t, errors.Join(s.DeleteRange(cut.first, cut.next), s.Close()))
		if n := countRows(t, file); n != 0 {
			t.Errorf("%s: %d rows are never deleted", name, n)
		}
	}
}
