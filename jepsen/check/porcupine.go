package check

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"limitd/jepsen/history"
)

const (
	busiestKeys   = 6               // sampled because they have the most operations
	randomKeys    = 6               // sampled from the rest
	searchTimeout = 5 * time.Second // for one search
)

// With the run's seed, these select the random streams, so a run is always sampled in the same way.
const (
	keyStream     = 4
	segmentStream = 5
)

// checkPorcupine gives some keys to porcupine, an independent linearizability checker. Porcupine
// searches for an order of a key's operations that a model accepts, and in which each takes effect
// between its start and its end. Unlike checkWitness, it is not told the agreed order. A correct
// system passes because the order in which it decided is such an order.
//
// There are two models:
//
//   - "seen" (porcupine_seen.go) has only the replies, and applies to keys whose only limit command
//     is CL.THROTTLE. It trusts the clients. From the traces it takes only how far cluster time
//     lagged, and which operations were lost.
//   - "exact" (porcupine_exact.go) has the decisions of all algorithms, to the nanosecond, and
//     trusts the traces for their times.
//
// A search can take exponential time, so keys are sampled and their histories are cut short. One that
// times out makes the result unknown. A sampled key that is not independent of others is skipped.
func checkPorcupine(e *evidence, r *result) {
	byKey := e.singleKeyOps()
	var searches int64
	for _, k := range e.sampleKeys(byKey) {
		if !e.independent(k) {
			continue
		}
		// The other commands reply in milliseconds, and use records that the model "seen" lacks.
		if !slices.ContainsFunc(byKey[k], (*op).usesExpressions) {
			for i, seg := range e.sampleSegments(byKey[k]) {
				searches++
				e.linearize(r, k, fmt.Sprintf("seen-%d", i), seenModel, e.seenOperations(seg))
			}
		}
		ops := e.exactOperations(k)
		if len(ops) > 0 {
			searches++
			e.linearize(r, k, "exact", exactModel, ops)
		}
	}
	r.setFigure("windows", searches)
}

// singleKeyOps returns the operations that name exactly one key, by key.
func (e *evidence) singleKeyOps() map[key][]*op {
	byKey := map[key][]*op{}
	for _, o := range e.ops {
		switch {
		case o.outcome == history.Fail || o.lost: // it had no effect
		case o.verb == verbOther || o.malformed != "": // no model can read it
		case len(o.keys) == 1:
			byKey[o.keys[0]] = append(byKey[o.keys[0]], o)
		}
	}
	return byKey
}

// sampleKeys returns the busiest keys and some random others.
func (e *evidence) sampleKeys(byKey map[key][]*op) []key {
	keys := slices.SortedFunc(maps.Keys(byKey), func(a, b key) int {
		return cmp.Or(cmp.Compare(len(byKey[b]), len(byKey[a])), compareKeys(a, b))
	})
	shuffle(keys[min(len(keys), busiestKeys):], e.run.Seed, keyStream)
	return keys[:min(len(keys), busiestKeys+randomKeys)]
}

func shuffle[T any](s []T, seed, stream uint64) {
	random := rand.New(rand.NewPCG(seed, stream))
	random.Shuffle(len(s), func(i, j int) { s[i], s[j] = s[j], s[i] })
}

// independent reports whether a key can be judged by itself: its namespace is never flushed, and no
// command names it with another key, with several limits or with an ID.
func (e *evidence) independent(k key) bool {
	for _, o := range e.ops {
		if o.outcome == history.Fail {
			continue
		}
		if o.flushes(k.ns) {
			return false
		}
		usesOtherRecords := len(o.keys) > 1 || len(o.parts) > 1 || o.token != ""
		if usesOtherRecords && slices.Contains(o.keys, k) {
			return false
		}
	}
	return true
}

var notAlphanumeric = regexp.MustCompile(`[^a-zA-Z0-9]`)

// linearize runs one search. If there is no valid order, it reports that and writes a diagram. The
// Metadata of each operation must be its *op, which may be nil.
func (e *evidence) linearize(r *result, k key, name string, model porcupine.Model, ops []porcupine.Operation) {
	r.Checked += int64(len(ops))
	outcome := porcupine.CheckOperationsTimeout(model, ops, searchTimeout)
	if outcome == porcupine.Ok {
		return
	}
	x := Example{Key: k.String()}
	for _, o := range ops {
		x = x.withOps(o.Metadata.(*op))
	}
	if outcome == porcupine.Unknown {
		x.Says = fmt.Sprintf("%s: %d operations were not decided in %v", name, len(ops), searchTimeout)
		r.undecided(x)
		return
	}
	x.Says = fmt.Sprintf("%s: no order of these %d operations is a limiter's", name, len(ops))
	file := filepath.Join("porcupine", notAlphanumeric.ReplaceAllString(k.String(), "-")+"-"+name+".html")
	err := writeDiagram(filepath.Join(e.dir, file), model, ops)
	if err != nil {
		x.Says += "; no picture: " + err.Error()
	} else {
		x.Rows = []string{file}
	}
	r.violation(x)
}

func writeDiagram(file string, model porcupine.Model, ops []porcupine.Operation) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	_, info := porcupine.CheckOperationsVerbose(model, ops, searchTimeout)
	return porcupine.VisualizePath(model, info, file)
}
