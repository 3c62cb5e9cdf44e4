package engine

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestExpressionsInUseAreReadOnce(t *testing.T) {
	var l Limits
	first, err := l.Parse([]byte("log:3/10m"))
	if err != nil {
		t.Fatal(err)
	}
	for i := range 10 * limitsKept {
		if _, err := l.Parse(fmt.Appendf(nil, "%d/1h", i+1)); err != nil {
			t.Fatal(err)
		}
		if again, _ := l.Parse([]byte("log:3/10m")); again != first {
			t.Fatalf("after %d others it was read again", i)
		}
	}
	if n := len(l.young) + len(l.old); n > 2*limitsKept {
		t.Errorf("%d are kept", n)
	}
	if n := testing.AllocsPerRun(100, func() { l.Parse([]byte("log:3/10m")) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
	if _, err := l.Parse(make([]byte, 1<<20)); err == nil || len(err.Error()) > 1000 {
		t.Errorf("a megabyte of zeros: %.100v", err)
	}
}

func TestTheEngineStartsNoGoroutineAndReadsNoClock(t *testing.T) {
	files, _ := filepath.Glob("*.go")
	files = slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
	if len(files) == 0 {
		t.Fatal("no source files")
	}
	forbidden := regexp.MustCompile(`(?m)^\s*go \w|\.Go\(|\btime\.(Now|Since|Until|Sleep|After\w*|New\w+|Tick)\(`)
	for _, name := range files {
		text, err := os.ReadFile(name)
		if found := forbidden.Find(text); err != nil || found != nil {
			t.Errorf("%s has %q (%v)", name, found, err)
		}
	}
}
