package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestTheSummaryNamesTheExceptions(t *testing.T) {
	m := &matrix{rows: []*row{
		{client: &client{name: "good"}, version: "1.0", resp: "3", resends: true, seconds: []float64{2.5, 0, 1.5}},
		{client: &client{name: "bad", noUser: true}, version: "2.0", resp: "2",
			failed: map[cell]error{pipeline: errors.New("999 allowed"), kill: errors.New("lost one")}, seconds: []float64{1}},
		{client: &client{name: "load", generator: true}, version: "3.0", resp: "2"},
		{client: &client{name: "old", noUser: true}, version: "4.0", resp: "2", seconds: []float64{0, 2, 0}},
	}}
	m.notePause("killed", 250*time.Millisecond)
	m.notePause("killed", 10*time.Millisecond)
	m.notePause("stopped", 400*time.Millisecond)
	want := `- **Passed:** good (1.0), load (3.0), old (4.0).
- **Failed:** bad.
- **Connected with RESP3:** good.
- **Resend a call by default:** good.
- **Can send a password, but no user name:** old.
- **Median time with errors after a leader kill, without the proxy:** good (1.5 s).
- **Longest call through the proxy, when a node is:** killed (0.25 s), stopped (0.40 s).
`
	if got := m.summary(); got != want {
		t.Errorf("got\n%s", got)
	}
	if got := strings.Join(m.failures(), "\n"); got != "bad, pipeline: 999 allowed\nbad, leader kill: lost one" {
		t.Errorf("failures:\n%s", got)
	}
}

func TestLongItemsAreWrapped(t *testing.T) {
	long := strings.Repeat("x", summaryWidth/2)
	want := "- **Passed:** " + long + ",\n  " + long + ", y.\n"
	if got := listItem("Passed", []string{long, long, "y"}); got != want {
		t.Errorf("got\n%s", got)
	}
}

func TestWhatIsAroundTheSummaryStays(t *testing.T) {
	file := filepath.Join(t.TempDir(), "clients.md")
	text := "# Clients\n\n" + summaryBegin + "\nold\n" + summaryEnd + "\n\nMore.\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := writeSummary(file, "- new\n"); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if want := "# Clients\n\n" + summaryBegin + "\n\n- new\n\n" + summaryEnd + "\n\nMore.\n"; string(got) != want {
		t.Errorf("got %q", got)
	}
	if err := os.WriteFile(file, []byte("# Clients\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := writeSummary(file, ""); err == nil {
		t.Error("a file without the markers is written")
	}
}
