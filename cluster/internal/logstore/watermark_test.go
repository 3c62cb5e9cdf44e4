package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestMarksOfVersion1(t *testing.T) {
	golden, err := os.ReadFile(filepath.Join("testdata", "marks_v1.golden"))
	if err != nil {
		t.Fatal(err)
	}
	m := Watermark{raftID: "n1-3f9a0c11", incarnation: 3, base: 7, index: 258, term: 5, currentTerm: 9, voteTerm: 8, votedFor: "127.0.0.1:7382"}
	got := fmt.Sprintf("note: %x\nIncarnation: %x\n", m.AppendNote(nil), m.appendIncarnation(nil))
	if got != string(golden) {
		t.Errorf("the marks are\n%s, version 1 is\n%s", got, golden)
	}
	m.base = 0 // not noted
	if back, err := DecodeNote(m.AppendNote(nil)); err != nil || back != m {
		t.Errorf("%+v came back as %+v (%v)", m, back, err)
	}
}

func FuzzDecodeNote(f *testing.F) {
	f.Add(Watermark{raftID: "n1-3f9a0c11", votedFor: "127.0.0.1:7382"}.AppendNote(nil))
	f.Add([]byte{noteVersion})
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := DecodeNote(b)
		if err == nil && string(m.AppendNote(nil)) != string(b) {
			t.Errorf("%x was read as %+v, which is written otherwise", b, m)
		}
	})
}

// What a crash may leave must pass, and what only an old copy can look like must not.
func TestMarkThatIsBehindItsNote(t *testing.T) {
	noted := Watermark{raftID: "n1-3f9a0c11", incarnation: 3, index: 50, term: 5, currentTerm: 6, voteTerm: 6, votedFor: "b"}
	for _, tc := range []struct {
		name   string
		change func(*Watermark)
		termAt uint64 // of entry 50
		want   string // in the refusal; "": none
	}{
		{"as noted", func(*Watermark) {}, 5, ""},
		{"it went on, and died before the next note", func(m *Watermark) { m.index, m.currentTerm, m.voteTerm, m.votedFor = 60, 7, 7, "c" }, 5, ""},
		{"compacted up to the noted entry", func(m *Watermark) { m.index = 60 }, 0, ""},
		{"cut for a new leader, and nothing stored yet", func(m *Watermark) { m.incarnation, m.index = 4, 40 }, 0, ""},
		{"started, and died before the snapshot file noted it", func(m *Watermark) { m.incarnation = 4 }, 5, ""},
		{"a new term, and no vote in it", func(m *Watermark) { m.currentTerm = 7 }, 5, ""},

		{"of an earlier start", func(m *Watermark) { m.incarnation = 2 }, 5, "incarnation 2"},
		{"of an earlier start, and it has more", func(m *Watermark) { m.incarnation, m.index, m.currentTerm = 2, 70, 9 }, 5, "incarnation 2"},
		{"without its end", func(m *Watermark) { m.index = 49 }, 0, "ends at entry 49"},
		{"empty", func(m *Watermark) { m.index, m.term = 0, 0 }, 0, "ends at entry 0"},
		{"another history", func(m *Watermark) { m.index = 60 }, 4, "entry 50 has term 4"},
		{"an older term", func(m *Watermark) { m.currentTerm = 5 }, 5, "term is 5"},
		{"an older term after a cut", func(m *Watermark) { m.incarnation, m.currentTerm = 4, 5 }, 5, "term is 5"},
		{"an older vote", func(m *Watermark) { m.voteTerm = 5 }, 5, "from term 5"},
		{"another vote in the same term", func(m *Watermark) { m.votedFor = "c" }, 5, `voted for "b"`},
	} {
		m := noted
		tc.change(&m)
		got := m.staleReason(noted, func(index uint64) uint64 {
			if index != 50 {
				t.Errorf("%s: asked for entry %d", tc.name, index)
			}
			return tc.termAt
		})
		if (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

// Between the deletion of a log's end and the first entry after it, the log is
// shorter than noted. The note must not outlive the cut, wherever the process dies.
func TestLogThatIsCutIsNotTakenForAnOldCopy(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := openTestLog(t, dir, func(error) {})
	mustStore(t, s, entries(1, 50))
	if err := s.nextIncarnation(func(*Watermark) {}); err != nil {
		t.Fatal(err)
	}
	notes := []Watermark{s.watermark.get()}
	bolt := s.Backend
	s.Backend = observedBolt{bolt, func() { notes = append(notes, s.watermark.get()) }}
	if err := s.DeleteRange(41, 50); err != nil {
		t.Fatal(err)
	}
	notes = append(notes, s.watermark.get())
	if end := notes[2]; end.index != 40 || end.term != 1 {
		t.Errorf("after the cut the log is noted to end at %d in term %d", end.index, end.term)
	}
	bolt.Close()
	again := openTestLog(t, dir, func(error) {})
	if err := errors.Join(again.loadValues(), again.scanLog()); err != nil {
		t.Fatal(err)
	}
	for i, noted := range notes {
		if why := again.watermark.get().staleReason(noted, func(uint64) uint64 { return 0 }); why != "" {
			t.Errorf("noted in step %d: %s", i, why)
		}
	}
}

// observedBolt tells of each truncation before it is made.
type observedBolt struct {
	Backend
	truncated func()
}

func (b observedBolt) DeleteRange(lo, hi uint64) error {
	b.truncated()
	return b.Backend.DeleteRange(lo, hi)
}

// A log that cannot count its next incarnation must not be cut.
func TestLogIsNotCutBeforeThatIsOnDisk(t *testing.T) {
	t.Parallel()
	s := openTestLog(t, t.TempDir(), func(error) {})
	mustStore(t, s, entries(1, 50))
	full := &brokenBolt{Backend: s.Backend}
	full.fail = syscall.ENOSPC
	s.Backend = full
	before := s.watermark.get()
	if err := s.DeleteRange(41, 50); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	s.disk.err.Store(nil)
	if got := bounds(t, s); got != [2]uint64{1, 50} || s.watermark.get() != before {
		t.Errorf("the log goes from %d to %d, its mark is %+v", got[0], got[1], s.watermark.get())
	}
}
