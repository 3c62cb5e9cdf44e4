package engine

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

func TestTheEngineStartsNoGoroutineAndReadsNoClock(t *testing.T) {
	// These packages run the engine. All others are part of it, and may not import them.
	const drivers = `(chore|forward|node|rounds)`
	files, _ := filepath.Glob("../*/*.go")
	files = slices.DeleteFunc(files, regexp.MustCompile(`_test\.go$|^\.\./`+drivers+`/`).MatchString)
	if len(files) == 0 {
		t.Fatal("no source files")
	}
	forbidden := regexp.MustCompile(`(?m)^\s*go \w|\.Go\(|\btime\.(Now|Since|Until|Sleep|After\w*|New\w+|Tick)\(|limiter/internal/` + drivers + `"`)
	for _, name := range files {
		text, err := os.ReadFile(name)
		if found := forbidden.Find(text); err != nil || found != nil {
			t.Errorf("%s has %q (%v)", name, found, err)
		}
	}
}
