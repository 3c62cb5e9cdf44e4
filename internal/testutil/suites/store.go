package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"limitd/internal/testutil/testenv"
)

// The results of an attempt.
const (
	passed      = "ok"
	failed      = "FAILED"
	interrupted = "INTERRUPTED"
)

// attempt is one run of a suite.
type attempt struct {
	Suite, Seed string
	Number      int // from 1, for each suite and seed
	Result      string
	Seconds     int
	Notes       []string
}

func hasPassed(attempts []attempt) bool {
	return len(attempts) > 0 && attempts[len(attempts)-1].Result == passed
}

func withSeed(attempts []attempt, seed string) []attempt {
	return slices.DeleteFunc(slices.Clone(attempts), func(a attempt) bool { return a.Seed != seed })
}

// isFinal reports whether the attempt has found a wrong result.
func (a attempt) isFinal() bool {
	return slices.ContainsFunc(a.Notes, func(note string) bool { return strings.HasPrefix(note, testenv.FinalMark) })
}

// store has the attempts on one commit, as SEED/SUITE.NUMBER.json and .log.
type store struct {
	dir, seed string
	commit    string // empty if the store is temporary
	close     func()
}

// openStore opens the present commit's store under root, or a temporary one if root is empty.
func openStore(root, seed string) (*store, error) {
	if root == "" {
		dir, err := os.MkdirTemp("", "limitd-suites-")
		return &store{dir: dir, seed: seed, close: func() { os.RemoveAll(dir) }}, err
	}
	commit, err := cleanCommit()
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(root, 0o755); err != nil {
		return nil, err
	}
	lock, err := os.Open(root)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		lock.Close()
		return nil, fmt.Errorf("another run is using %s; wait for it to end: %w", root, err)
	}
	return &store{dir: filepath.Join(root, commit), seed: seed, commit: commit, close: func() { lock.Close() }}, nil
}

// cleanCommit returns the commit that is checked out, or an error if the files differ from it.
// It ignores the input that a fuzzer leaves behind when it fails.
func cleanCommit() (string, error) {
	status, err := exec.Command("git", "status", "--porcelain", "--untracked-files=all").Output()
	if err != nil {
		return "", fmt.Errorf("git status: %w", err)
	}
	for line := range strings.Lines(string(status)) {
		if !strings.HasPrefix(line, "??") || !strings.Contains(line, "/testdata/fuzz/") {
			return "", fmt.Errorf("results are kept by commit, so commit or stash these changes:\n%s", status)
		}
	}
	commit, err := exec.Command("git", "rev-parse", "--short=12", "HEAD").Output()
	return strings.TrimSpace(string(commit)), err
}

func (s *store) kept() bool { return s.commit != "" }

func (s *store) path(a attempt, extension string) string {
	return filepath.Join(s.dir, a.Seed, fmt.Sprintf("%s.%d%s", a.Suite, a.Number, extension))
}

// save records an attempt. Only a failure is recorded after the files have changed.
func (s *store) save(a attempt) error {
	if s.kept() && a.Result != failed {
		commit, err := cleanCommit()
		if err != nil {
			return err
		}
		if commit != s.commit {
			return fmt.Errorf("the commit has changed from %s to %s during the run; use a clone of its own", s.commit, commit)
		}
	}
	text, err := json.MarshalIndent(a, "", "  ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(s.dir, a.Seed), 0o755); err != nil {
		return err
	}
	return os.WriteFile(s.path(a, ".json"), text, 0o644)
}

// attempts returns a suite's attempts with all seeds, in order.
func (s *store) attempts(suite string) ([]attempt, error) {
	paths, err := filepath.Glob(filepath.Join(s.dir, "*", suite+".*.json"))
	if err != nil {
		return nil, err
	}
	all := make([]attempt, len(paths))
	for i, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal(text, &all[i]); err != nil {
			return nil, fmt.Errorf("%s is damaged; delete it: %w", path, err)
		}
		if all[i].Result == interrupted {
			output, _ := os.ReadFile(s.path(all[i], ".log")) // there may be none yet
			_, all[i].Notes = judge(all[i].Suite, string(output), nil, nil)
			all[i].Notes = slices.DeleteFunc(all[i].Notes, func(note string) bool { return !strings.HasPrefix(note, testenv.FinalMark) })
		}
	}
	slices.SortFunc(all, func(a, b attempt) int { return cmp.Or(cmp.Compare(a.Seed, b.Seed), a.Number-b.Number) })
	return all, nil
}
