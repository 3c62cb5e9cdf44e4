package recovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"limitd/cluster/internal/datadir"
	"limitd/cluster/internal/logstore"
	"limitd/snapshot"
)

// An offline command replaces the files of a node. It builds the new ones in nextDir
// of the data directory, moves the old ones out and the new ones in. While the
// directory holds neither the old state nor the new one, it has replacementFile,
// and no node starts with it. FORMAT.md describes the file.
const (
	replacementFile   = "unfinished"
	replacementHeader = "limitd-unfinished 1"
	nextDir           = "unfinished.new"
	backupPrefix      = "before-recovery-"
)

// replaced are the files of a node that an offline command makes anew, in the order in
// which they are put in place: without a log the node does not start. It has one log.
var replaced = []string{datadir.IdentityFile, datadir.SourceFile, snapshotName, logstore.KindFile, logstore.WalName, logstore.BoltName}

// outdated are files that the new node does not need: how the old one came into its
// cluster, or was to leave it.
var outdated = []string{datadir.JoiningFile, discardFile}

// The commands that replace files.
const (
	byRecover = "limitd recover"
	byRestore = "limitd snapshot restore"
)

// replacement is what replacementFile holds.
type replacement struct {
	By       string   `json:"by"`
	Peer     string   `json:"peer"` // address of the node in the new configuration
	Recovery Recovery `json:"recovery"`
}

// CheckFinished refuses a directory in which an offline command was interrupted.
func CheckFinished(dir string) error {
	switch rep, err := readReplacement(dir); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	default:
		return rep.refusal(dir)
	}
}

// refusal says what to do about a command that was interrupted.
func (rep *replacement) refusal(dir string) error {
	if rep.By == byRestore {
		return fmt.Errorf("data directory %s: `%s` was interrupted: empty the directory and run it again", dir, rep.By)
	}
	return fmt.Errorf("data directory %s: `%s` was interrupted: run it again, with --yes, to finish it", dir, rep.By)
}

func readReplacement(dir string) (*replacement, error) {
	path := filepath.Join(dir, replacementFile)
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	rep, err := parseReplacement(b)
	if errors.Is(err, datadir.ErrVersion) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w: an offline command on this directory was interrupted; its new files are in %s, the old ones here or in the newest %s*: "+
			"move them back by hand, or %s", path, err, nextDir, backupPrefix, otherSource)
	}
	return rep, nil
}

func parseReplacement(b []byte) (*replacement, error) {
	body, err := datadir.ParseText(b, replacementHeader, errors.New("corrupt file"))
	if err != nil {
		return nil, err
	}
	rep := &replacement{}
	if err := json.Unmarshal([]byte(body), rep); err != nil {
		return nil, err
	}
	return rep, nil
}

func (rep *replacement) format() ([]byte, error) {
	body, err := json.Marshal(rep)
	if err != nil {
		return nil, err
	}
	return datadir.FormatText(replacementHeader, string(body)), nil
}

// write puts the file in place.
func (rep *replacement) write(dir string) error {
	b, err := rep.format()
	if err == nil {
		err = datadir.WriteFile(filepath.Join(dir, replacementFile), b)
	}
	if err != nil {
		return fmt.Errorf("write recovery marker: %w", err)
	}
	snapshot.Failpoint("replace.noted")
	return nil
}

// makeNext makes an empty nextDir; what an interrupted command left there goes.
func makeNext(dir string) (string, error) {
	next := filepath.Join(dir, nextDir)
	if err := os.RemoveAll(next); err != nil {
		return "", err
	}
	return next, os.Mkdir(next, 0o700)
}

// freeBackup is the name of a directory that is not there yet.
func freeBackup(dir string) (string, error) {
	for n := 1; ; n++ {
		name := fmt.Sprint(backupPrefix, n)
		if _, err := os.Lstat(filepath.Join(dir, name)); errors.Is(err, fs.ErrNotExist) {
			return name, nil
		} else if err != nil {
			return "", err
		}
	}
}

// finish moves the files. It goes on wherever it was interrupted: a file that is
// still in nextDir has not replaced the old one.
func (rep *replacement) finish(dir string) error {
	next := filepath.Join(dir, nextDir)
	if rep.Recovery.Backup != "" {
		if err := moveOut(dir, next, filepath.Join(dir, rep.Recovery.Backup)); err != nil {
			return err
		}
	}
	for _, name := range replaced {
		from, to := filepath.Join(next, name), filepath.Join(dir, name)
		if datadir.MissingOrEmpty(from) {
			continue
		}
		if err := rename(from, to); err != nil {
			return err
		}
		snapshot.Failpoint("replace.in")
	}
	if err := errors.Join(datadir.SyncDir(dir), os.RemoveAll(next)); err != nil {
		return err
	}
	snapshot.Failpoint("replace.done")
	if err := os.Remove(filepath.Join(dir, replacementFile)); err != nil {
		return err
	}
	return datadir.SyncDir(dir)
}

// moveOut moves the files that next replaces, and what belongs to them, to backup.
func moveOut(dir, next, backup string) error {
	if err := os.Mkdir(backup, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	for _, name := range slices.Concat(replaced, outdated) {
		if slices.Contains(replaced, name) && datadir.MissingOrEmpty(filepath.Join(next, name)) {
			continue // it is the new one that is in place
		}
		from := filepath.Join(dir, name)
		if _, err := os.Lstat(from); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := rename(from, filepath.Join(backup, name)); err != nil {
			return err
		}
		snapshot.Failpoint("replace.out")
	}
	return errors.Join(datadir.SyncDir(backup), datadir.SyncDir(dir))
}

// rename moves a file and never over another one.
func rename(from, to string) error {
	if _, err := os.Lstat(to); err == nil {
		return fmt.Errorf("move %s: %s already exists", from, to)
	}
	return os.Rename(from, to)
}
