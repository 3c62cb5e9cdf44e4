//go:build mirror

package mirror

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/cli/mirrorctl"
	"limitd/internal/cli/redisimport"
	"limitd/internal/testutil/testenv"
)

var (
	seed      = flag.Uint64("seed", 1, "of the first random sequence")
	sequences = flag.Uint64("sequences", 4, "number of random sequences")
	rounds    = flag.Int("rounds", 12, "in each sequence")
)

// An operator takes random steps of the guide among random faults. A switch after a report without objections must
// keep every quota and lockout of the control, within the bound of docs/mirror.md, and leave no key without a TTL.
// An operator who removes the causes must get such a report.
func TestRandomSteps(t *testing.T) {
	for n := *seed; n < *seed+*sequences; n++ {
		t.Run(fmt.Sprint("seed=", n), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, n)
			faults := []func(){w.evictKeys, w.flushRedis, w.failRedisOver, w.killLeader, w.killProxy, w.bypass, w.loseExpire}
			steps := []func(){w.restartProxies, w.importSome, w.importAll, w.importAll}
			for round := range *rounds {
				if round%len(faults) == 0 {
					w.random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
				}
				w.traffic(w.proxies...)
				faults[round%len(faults)]()
				w.traffic(w.proxies...)
				for range w.random.IntN(3) {
					steps[w.random.IntN(len(steps))]()
				}
				if w.switchIfApproved() {
					continue
				}
				if w.onLimitd {
					w.goBackAnyway()
					w.importAll()
				}
				if w.random.IntN(3) > 0 && !w.switchIfApproved() {
					w.startAfresh()
				}
			}
			if w.onLimitd {
				w.goBackAnyway()
			}
			w.startAfresh()
			w.traffic(w.proxies...)
			framework.Eventually(t, time.Minute, "a report that approves the way back", w.switchIfApproved)
			if w.exactSwitches == 0 {
				t.Error("--exact has never worked")
			}
			t.Logf("%d switches were approved and checked, and %d reports objected", w.approved, w.objected)
		})
	}
}

// goBackAnyway ignores the objections, and then gives a TTL to the keys that the report names for lacking one.
func (w *world) goBackAnyway() {
	w.switchOver()
	output, _ := w.try(status + " --json")
	var report mirrorctl.Report
	testenv.Must(w.t, json.Unmarshal([]byte(output), &report))
	for _, c := range report.Data {
		for _, name := range slices.Concat(c.Names[redisimport.NoTTLInRedis], c.Names[redisimport.OrphanInRedis]) {
			framework.WantReply(w.t, w.in(c.DB, w.redis.client), "1", "EXPIRE", name, 86400)
		}
	}
}

// startAfresh accepts the counts of Redis, after which the report must approve a switch.
func (w *world) startAfresh() {
	w.run(0, toRedis+" --force")
	w.answered = false
	w.restartProxies() // instead of waiting a minute for their drops to age
	w.traffic(w.proxies...)
	w.importAll()
	framework.Eventually(w.t, 20*time.Second, "a report without objections", w.switchIfApproved)
}

func (w *world) importSome() {
	w.importKeys(databases[w.random.IntN(len(databases))], "--match quota:*")
}

func (w *world) importAll() {
	for _, db := range databases {
		w.importKeys(db, "--match quota:* --match lock:* --match blink:* --prune")
	}
}

// importKeys runs an import, which may refuse. Once limitd has answered, it must not cost limitd's counts.
func (w *world) importKeys(db int, flags string) {
	w.t.Log("import", db, flags)
	before := w.counts(w.cluster.Leader().Client)
	w.try(fmt.Sprintf("import redis URL/%d --replace %s", db, flags))
	if lost := losses(before, w.counts(w.cluster.Leader().Client), func(n int) int { return max(1, n/100) }); w.answered && len(lost) > 0 {
		w.t.Fatalf("the import has lost %q", lost)
	}
}

func (w *world) switchIfApproved() bool {
	output, code := w.try(status)
	if code != 0 {
		_, objections, _ := strings.Cut(output, "Against")
		w.t.Logf("objections%.700s", cmp.Or(objections, output))
		w.objected++
		return false
	}
	want := w.counts(w.control)
	exact := w.switchOver()
	bound := func(n int) int { return max(1, n/10) }
	if exact {
		bound = func(int) int { return 0 }
	}
	if lost := losses(want, w.counts(w.answering()), bound); len(lost) > 0 {
		w.t.Fatalf("the switch has lost %q, after this report:\n%s", lost, output)
	}
	w.eachKey(w.answering(), "[qlb][uol]*", func(c framework.Client, k key) {
		if c.TTL(w.t.Context(), k.name).Val() == -1 {
			w.t.Fatalf("%v has no TTL, after this report:\n%s", k, output)
		}
	})
	w.approved++
	return true
}

// switchOver makes the other store answer, without --force, and reports whether it has used --exact.
func (w *world) switchOver() (exact bool) {
	command := toLimitd
	if w.onLimitd {
		command = toRedis
	} else if exact = w.exactSwitches == 0 || w.random.IntN(3) == 0; exact {
		command += " --exact quota:* --exact lock:*"
	}
	w.t.Log(command)
	if output, code := w.try(command); code != 0 {
		if strings.Contains(output, "--exact cannot copy the key") && w.answered { // limitd's count is slightly higher
			command, exact = toLimitd, false
		}
		w.await(0, "", command)
	}
	if exact {
		w.exactSwitches++
	}
	w.onLimitd = !w.onLimitd
	w.answered = true
	w.resetControl()
	return exact
}

// losses returns the keys that are gone, or whose count has fallen by more than the bound.
func losses(want, got map[key]int, bound func(count int) int) (lost []string) {
	for k, n := range want {
		if got[k] == 0 || got[k] < n-bound(n) {
			lost = append(lost, fmt.Sprintf("%v: %d of %d", k, n-got[k], n))
		}
	}
	return lost
}
