//go:build slow

package ledger

import (
	"flag"
	"maps"
	"os"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"

	"limitd/internal/testutil/testenv"
)

var (
	seeds   = flag.Int("seeds", 0, "how many seeds TestLedger runs; 0: as many as reach all kinds of outcome, with -short 2")
	first   = flag.Uint64("seed", 1, "the first of them")
	length  = flag.Int("steps", 300, "steps of each seed")
	history = flag.Int("history", 30, "commands to show of a seed that fails")
)

func TestMain(m *testing.M) {
	testenv.TempInMemory()
	os.Exit(m.Run())
}

func runSeed(t *testing.T, seed uint64, steps int) (covered map[string]int, err error) {
	// Two collections empty every sync.Pool, which may hold timers and channels of the last bubble.
	runtime.GC()
	runtime.GC()
	dir := t.TempDir()
	synctest.Test(t, func(*testing.T) {
		covered, err = Run(Config{Seed: seed, Steps: steps, Dir: dir, History: *history})
	})
	return covered, err
}

// kinds are the steps and outcomes that the seeds must reach.
var kinds = []string{
	"through the leader", "through a follower", "new leader", "denied", "denied and charged",
	"mode enforce, enforced true", "mode shadow, enforced false", "mode flag, enforced false",
	"mode rollout, enforced true", "mode rollout, enforced false", "counted beyond an unenforced limit",
	"charge now", "charge commit", "charge failure", "charge always", "charge force",
	"rows [month]", "rows [year]", "rows [day month]", "rows [month year]", "beside a bucket", "tier without limits", "shared budget",
	"limit of 10^13", "zero limit exceeded", "zero override", "unlimited override", "override of a month with day=",
	"previous day", "previous month", "previous year", "day= changed", "new anchor with a reset", "period of a changed billing day",
	"period checked by its properties", "export of all ended periods", "export of a period that ended today",
	"cancel", "commit above the hold", "commit below the hold", "commit after the expiry", "commit too late",
	"commit in a later period", "commit after a policy edit",
	"charged on expiry", "charged on expiry at full memory", "charged on expiry after on_expiry was removed", "charged on expiry a period late",
	"commit before the charge on expiry", "cancel before the charge on expiry", "commit after the charge on expiry", "repeat after the charge on expiry",
	"repeat", "repeat under an unenforced rule", "repeat after a refund", "repeat after the hold has expired",
	"second refund", "refund of a hold", "refund of a commit", "refund of credits", "refund after a reset",
	"refund after the period's end", "refund to one period of two", "refund of an unknown ID",
	"paid by credits", "paid by credits under a daily override", "grant repeated", "grant revoked", "grant expired",
	"adjustment creates a total", "adjustment of a closed period", "adjustment repeated", "adjustment below 0",
	"adjustment of a period that is not kept", "adjustment of a total that has gone", "purge", "purge before a date", "reset", "flush",
	"bill added", "bill removed", "two limits, one bill", "bill without a limit of its period", "yearly cycle billed by month",
	"adjustment below the credits", "refund of credits after the period's end",
	"rollback", "keep raised", "keep lowered", "keep removed", "total past its keep", "event low", "event threshold",
	"no memory, on_error closed", "no memory, on_error open", "stored total grows at full memory", "units unrecorded",
	"exported day", "exported month", "exported year", "export too late", "export repeated after a correction",
}

// maxSeeds bounds the default run, which goes on until it has reached all kinds. The number of seeds varies a
// little, because the nodes' hash seeds decide which call finds the memory full.
const maxSeeds = 60

func TestLedger(t *testing.T) {
	least, complete := *seeds, *seeds == 0 && !testing.Short()
	if least == 0 {
		least = 2
	}
	sum := map[string]int{}
	missing := slices.Clone(kinds)
	n := 0
	for ; n < least || complete && len(missing) > 0 && n < maxSeeds && !t.Failed(); n++ {
		seed := *first + uint64(n)
		covered, err := runSeed(t, seed, *length)
		if err != nil {
			t.Errorf("%v\nagain: go test -tags slow ./jepsen/ledger -seeds 1 -seed %d -steps %d -history 1000", err, seed, *length)
		}
		for kind, count := range covered {
			sum[kind] += count
		}
		missing = slices.DeleteFunc(missing, func(kind string) bool { return sum[kind] > 0 })
	}
	for _, kind := range slices.Sorted(maps.Keys(sum)) {
		t.Logf("%7d %s", sum[kind], kind)
	}
	t.Logf("%d seeds of %d steps", n, *length)
	if len(missing) > 0 && n >= maxSeeds {
		t.Errorf("no seed has reached %q", missing)
	}
}

// These seeds reach cases that about one seed in a hundred does.
func TestPinnedSeeds(t *testing.T) {
	if testing.Short() || *seeds == 1 { // one seed is being replayed
		return
	}
	for seed, what := range map[uint64]string{
		9538864: "an adjustment beside a total that expired before keep was raised",
		9538941: "another such adjustment",
		9539011: "an adjustment of a year that was not billed, after a new billing day",
		9539020: "a blocked key outside a rollout",
		53:      "an adjustment of an expired total, after a new billing day",
		104062:  "a total that outlives the next one",
	} {
		if _, err := runSeed(t, seed, 300); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
}
