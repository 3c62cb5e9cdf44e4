package logstore

import (
	"archive/zip"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"limitd/cluster/internal/datadir"
	"limitd/internal/testutil/diskfault"
	"limitd/internal/testutil/testenv"
)

// goldenDir unpacks a data directory that an earlier build wrote, and returns it and
// its bbolt file. wantGolden describes the contents.
func goldenDir(t *testing.T, version int, kind string) (dir, file string) {
	t.Helper()
	z, err := zip.OpenReader(fmt.Sprintf("testdata/dirs_v%d.zip", version))
	must(t, err)
	defer z.Close()
	files, err := fs.Sub(z, kind)
	must(t, err)
	dir = t.TempDir()
	must(t, os.CopyFS(dir, files))
	if file = Path(dir, kind); kind == Wal {
		file = filepath.Join(file, walMetaName)
	}
	return dir, file
}

func openDir(dir string) (*Store, error) {
	return Open(Options{Dir: dir, NodeID: "n1", Disk: NewDisk(stoppedClock{}, func(error) {}), Logger: slog.New(slog.DiscardHandler)})
}

// start does to the log what a starting node does.
func start(dir string) error {
	s, err := openDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(s.BeginIncarnation(), s.Close())
}

func wantGolden(t *testing.T, dir string, legacy bool) {
	t.Helper()
	s, err := openDir(dir)
	must(t, err)
	defer s.Close()
	wants(t, s, 11, 60)
	if m := s.watermark.get(); m.raftID != "n1-3f9a0c11" || m.currentTerm != 7 || m.voteTerm != 6 || m.votedFor != "127.0.0.1:7382" || isLegacy(s.Backend) != legacy {
		t.Errorf("%s: %+v, format 2: %t", s.Path, m, isLegacy(s.Backend))
	}
}

func TestFirstWriteUpgrades(t *testing.T) {
	t.Parallel()
	for _, kind := range Kinds {
		for _, version := range []int{2, 3} {
			dir, _ := goldenDir(t, version, kind)
			before := testenv.ReadTree(t, dir)
			wantGolden(t, dir, version == 2)
			if !maps.Equal(before, testenv.ReadTree(t, dir)) {
				t.Errorf("%s, format %d: reading changed the directory", kind, version)
			}
			must(t, start(dir))
			wantGolden(t, dir, false)
		}
	}
}

func TestMigrateReadsFormat2(t *testing.T) {
	t.Parallel()
	for from, to := range map[string]string{Bolt: Wal, Wal: Bolt} {
		dir, _ := goldenDir(t, 2, from)
		_, err := Migrate(dir, to)
		must(t, err)
		wantGolden(t, dir, false)
	}
}

func TestCorruptFormat2IsNotUpgraded(t *testing.T) {
	t.Parallel()
	for _, change := range [][2]string{
		{"data of 30", "data of 31"}, {"127.0.0.1:7382", "127.0.0.1:7383"}, {"Tally\x02", "Tally\x03"}, {"Tally\x02", "Tally\x06"},
		{}, // the last entry is gone
	} {
		dir, file := goldenDir(t, 2, Bolt)
		if change[0] == "" {
			editBolt(t, file, func(tx *bbolt.Tx) error { return tx.Bucket(bucketLogs).Delete(indexKey(60)) })
		} else {
			testenv.WriteFile(t, file, strings.ReplaceAll(testenv.ReadTree(t, dir)[BoltName], change[0], change[1]))
		}
		before := testenv.ReadTree(t, dir)
		if err := start(dir); !errors.As(err, &datadir.UntrustedError{}) || !maps.Equal(before, testenv.ReadTree(t, dir)) {
			t.Errorf("%q: %v; want a refusal that changes nothing", change, err)
		}
	}
}

func TestUpgradeOnAFullDiskKeepsTheOldFile(t *testing.T) {
	t.Parallel()
	golden, _ := goldenDir(t, 2, Bolt)
	dir := diskfault.Small(t, 18<<20)
	must(t, os.CopyFS(dir, os.DirFS(golden)))
	var st unix.Statfs_t
	must(t, unix.Statfs(dir, &st))
	filler := filepath.Join(dir, "filler")
	for free := uint64(0); ; free++ { // in blocks, so that each write fails in turn
		must(t, os.WriteFile(filler, make([]byte, int64(st.Bavail-free)*int64(st.Bsize)), 0o600))
		err := start(dir)
		must(t, os.Remove(filler))
		if err == nil && free > 0 {
			break
		}
		if !errors.Is(err, unix.ENOSPC) || errors.As(err, &datadir.UntrustedError{}) {
			t.Fatalf("%d free blocks: got %v, want only ENOSPC", free, err)
		}
		if !maps.Equal(testenv.ReadTree(t, golden), testenv.ReadTree(t, dir)) {
			t.Fatalf("%d free blocks: the failed upgrade changed the directory", free)
		}
	}
	wantGolden(t, dir, false)
}

func TestRowsOfVersion3(t *testing.T) {
	path := filepath.Join(t.TempDir(), BoltName)
	b, err := newBoltStore(path)
	must(t, err)
	must(t, errors.Join(b.StoreLogs(entries(258, 258)), b.SetValues(Values{voteTermKey: indexKey(7), voteCandidateKey: []byte("n2")}), b.Close()))
	golden, err := os.ReadFile("testdata/rows_v3.golden")
	must(t, err)
	if got := contents(t, path); got != string(golden) {
		t.Errorf("the rows are\n%sversion 3 is\n%s", got, golden)
	}
}

func FuzzRecord(f *testing.F) {
	seed := tallyRecord{tally{first: 1, last: 2}, Values{"key": []byte("value")}}.encode()
	f.Add(seed[:len(seed)-4])
	f.Add(seed[:len(seed)-5])
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := decodeTallyRecord(binary.LittleEndian.AppendUint32(bytes.Clone(b), crc32.Checksum(b, castagnoli)))
		if err != nil {
			return
		}
		if again, err := decodeTallyRecord(r.encode()); err != nil || !reflect.DeepEqual(r, again) {
			t.Errorf("%+v came back as %+v, %v", r, again, err)
		}
	})
}
