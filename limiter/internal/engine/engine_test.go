package engine

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestTheEngineStartsNoGoroutineAndReadsNoClock(t *testing.T) {
	files, _ := filepath.Glob("../*/*.go") // with the packages that it uses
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
