package driver

import (
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed")
	calls     = flag.Int("calls", 8000, "play whole seeds until there were this many calls")
	toStdout  = flag.Bool("print", false, "print the transcript instead of checking it")
	showLevel = flag.Bool("show-level", false, "only print the feature level")
)

func init() { flag.Int64Var(&Level, "level", Level, "the highest feature level") }

// TestTranscript is the program that jepsen/differential runs, with -print. Without that flag, it
// checks that the calls still reach what they are meant to.
func TestTranscript(t *testing.T) {
	if *showLevel {
		fmt.Println(Level)
		return
	}
	cryptotest.SetGlobalRandom(t, 1) // for the names of batch slots
	scenarios, err := LoadScenarios("../../..")
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	var w io.Writer = &text
	if *toStdout {
		w = os.Stdout
	}
	played := 0
	for seed := *firstSeed; played < *calls; seed++ {
		synctest.Test(t, func(*testing.T) { played += Play(seed, scenarios, w) })
		// A sync.Pool keeps its stopped node alive for two collections. Left to itself, the collector
		// counts those as live and runs ever more rarely, until the heap has gigabytes.
		runtime.GC()
	}
	fmt.Fprintf(w, "end %d\n\n", played)
	if *toStdout {
		return
	}
	for _, want := range []string{"\nentry ", "\nrequest ", "msg=audit", "-OOM ", "-NOPERM ", "-CLUSTERDOWN ", "degraded", "banned", "refunded"} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("the transcript has no %q", want)
		}
	}
}
