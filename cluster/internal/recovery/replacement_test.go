package recovery

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"testing"

	"limitd/cluster/internal/datadir"
)

func TestUnfinishedFileVersion1IsReadAndWrittenAsItWas(t *testing.T) {
	want := &replacement{By: byRecover, Peer: "127.0.0.1:7383", Recovery: Recovery{
		Survey: Survey{
			ID: "n3", RaftID: "n3-3f9a0c11", ClusterID: "0c0102030405060708090a0b0c0d0e0f", Generation: 1, SnapshotIndex: 4096,
			LogFirst: 12, LogLast: 5000, LastTerm: 7, Last: 4998, Time: 1_700_000_000_000_000_000, CommittedAtLeast: 4997, Uncertain: 3, Records: 21,
			Voters: []string{"n1-3f9a0c11", "n2-77aa0001", "n3-3f9a0c11"}, NonVoters: []string{},
		},
		NewRaftID: "n3-00000001", Generation: 2, Backup: "before-recovery-1",
	}}
	golden, err := os.ReadFile("testdata/unfinished_v1.golden")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := parseReplacement(golden); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("it reads as %+v, %v", got, err)
	}
	if b, err := want.format(); err != nil || string(b) != string(golden) {
		t.Errorf("it is written as\n%s%v", b, err)
	}
}

func FuzzUnfinishedFile(f *testing.F) {
	golden, err := os.ReadFile("testdata/unfinished_v1.golden")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(golden)
	f.Add([]byte(replacementHeader + "\n{}\n00000000\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		rep, err := parseReplacement(b)
		if err != nil {
			return
		}
		again, err := rep.format()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := parseReplacement(again); err != nil || !reflect.DeepEqual(got, rep) {
			t.Errorf("%q is written as %q, which reads as %+v, %v", b, again, got, err)
		}
	})
}

func TestNewerUnfinishedFile(t *testing.T) {
	for v := 2; v < 256; v++ {
		if _, err := parseReplacement(datadir.FormatText(fmt.Sprint("limitd-unfinished ", v), "any\ncontent")); !errors.Is(err, datadir.ErrVersion) {
			t.Errorf("version %d: %v", v, err)
		}
	}
}
