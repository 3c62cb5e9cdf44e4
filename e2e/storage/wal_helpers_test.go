//go:build e2e

package storage

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

// logPath is the file that a node with a wal writes its next entries to.
func logPath(t testing.TB, nd *framework.Node) string {
	return filesNamed(framework.ReadDataFiles(t, nd.DataDir), newestSegment)
}

// filesHolding are the names of the files of a wal that hold something, the newest segment last.
func filesHolding(fs framework.DataFiles) (names []string) {
	for name, b := range fs.In(framework.WALDir) {
		if used(b) > 0 {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b string) int { // meta.db first
		if d := strings.Compare(filepath.Ext(a), filepath.Ext(b)); d != 0 {
			return d
		}
		return strings.Compare(a, b)
	})
	return names
}

// Files of a wal, whatever they are called.
const (
	metaFile      = framework.WALDir + "/meta.db"
	oldestSegment = framework.WALDir + "/oldest"
	newestSegment = framework.WALDir + "/newest"
)

// filesNamed is the file that is meant.
func filesNamed(fs framework.DataFiles, file string) string {
	names := filesHolding(fs) // meta.db, and at least one segment
	switch file {
	case oldestSegment:
		return names[1]
	case newestSegment:
		return names[len(names)-1]
	}
	return file
}

// walDamages are the ways in which the files of a node with a wal come back wrong; old are
// those of before the last start. Those at a chosen place are made several times.
func walDamages(t testing.TB, now, old framework.DataFiles) []damage {
	n := 5
	if testing.Short() {
		n = 1
	}
	all := []damage{
		{framework.WALDir, "an old copy of all", nil, true},
		{framework.WALDir, "nothing at all", func(now, _ []byte) []byte { return now }, false},
	}
	for _, file := range []string{metaFile, oldestSegment, newestSegment} {
		if file == oldestSegment && len(filesHolding(now)) < 3 {
			continue
		}
		change := func(name string, refused bool, of func(now []byte) []byte) {
			all = append(all, damage{file, name, func(now, _ []byte) []byte { return of(now) }, refused})
		}
		change("missing", true, func([]byte) []byte { return nil })
		change("empty", true, func([]byte) []byte { return []byte{} })
		change("cut in the middle", true, func(b []byte) []byte { return b[:used(b)/2] })
		// The newest one may have no more than that, and then looks as if it was never written.
		change("first page zero", file != newestSegment, func(b []byte) []byte {
			b = bytes.Clone(b)
			clear(b[:min(pageSize, len(b))])
			return b
		})
		for i := range n {
			change(fmt.Sprintf("a flipped bit, %d", i), false, func(b []byte) []byte { return flipBit(rand.New(rand.NewPCG(3, uint64(i))))(b, nil) })
			change(fmt.Sprintf("a flipped bit near the end, %d", i), false, func(b []byte) []byte {
				rng := rand.New(rand.NewPCG(4, uint64(i)))
				from := max(used(b)-300, 0)
				return append(bytes.Clone(b[:from]), flipBit(rng)(b[from:], nil)...)
			})
		}
		if name := filesNamed(now, file); old[name] != nil && !bytes.Equal(old[name], now[name]) {
			all = append(all, damage{file, "an old copy", func(_, old []byte) []byte { return old }, true})
		}
	}
	for _, d := range someDamages(t, 1, 0) {
		if d.file != framework.BoltLogFile {
			all = append(all, d)
		}
	}
	return all
}

// checkRefusalOfWal wants the line that makes a node with this log store, and the files
// as they were before the start.
func checkRefusalOfWal(nd *framework.Node, d damage, before framework.DataFiles) {
	nd.T.Helper()
	checkRefusal(nd, d)
	was, is := before.In(framework.WALDir), framework.ReadDataFiles(nd.T, nd.DataDir).In(framework.WALDir)
	if len(was) > 1 && !maps.EqualFunc(was, is, bytes.Equal) {
		nd.T.Errorf("%v: the refused start has changed files", d)
	}
}
