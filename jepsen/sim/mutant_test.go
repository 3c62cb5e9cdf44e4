//go:build mutant

package sim

import (
	"strings"
	"testing"

	"limitd/jepsen/regional"
)

// TestDefectsAreFound runs seeds with each known defect that a simulation can show,
// until one is found to be wrong.
func TestDefectsAreFound(t *testing.T) {
	t.Setenv(oracleOnly, "1")
	for _, d := range []struct {
		name  string
		seeds int // within so many
	}{
		{"ack-before-commit", 5},
		{"local-clock-in-apply", 5},
		{"no-clamp-of-t", 5},
		{"last-not-in-snapshot", 5},
		{"snapshot-without-last-entry", 5},
		{"tat-rounded-to-ms", 5},
		{"ge-at-burst-edge", 5},
		{"refund-twice", 5},
		{"indoubt-as-refused", 10},
		{"void-batch-applied", 200},
		{"denial-out-of-touch", 20},
		{"transfer-without-guard", 300}, // runs are not repeatable
		{"takeall-partial", 5},
		{"id-not-kept", 5},
		{"refund-id-twice", 5},
	} {
		t.Run(d.name, func(t *testing.T) {
			t.Setenv("LIMITD_MUTANT", d.name)
			for i := range d.seeds {
				seed := *first + uint64(i)
				if _, err := runChild(seed); err != nil {
					t.Logf("seed %d: %.600v", seed, err)
					return
				}
			}
			t.Errorf("not found in %d seeds", d.seeds)
		})
	}
}

// These defects need no fault: most turns of their workload show them.
func TestDefectsBreakTheirInvariant(t *testing.T) {
	for defect, checker := range map[string]string{
		"hold-not-counted":       "permits",
		"hold-settled-twice":     "settle-once",
		"policy-versions-mixed":  "policy-versions",
		"incr-not-stored":        "counters",
		"watch-ignored":          "transactions",
		"script-not-rolled-back": "scripts",
		"lease-not-paid":         "leases",
		"lease-extended":         "leases",
		"credit-id-not-kept":     "credits",
		"credit-not-spent":       "credits",
		"event-not-stored":       "events",
	} {
		t.Run(defect, func(t *testing.T) {
			t.Setenv("LIMITD_MUTANT", defect)
			var err error
			for i := range uint64(20) {
				if _, err = runChild(*first + i); err != nil && strings.Contains(err.Error(), " "+checker+": ") {
					t.Logf("seed %d: %v", *first+i, err)
					return
				}
			}
			t.Errorf("%s does not report it: %v", checker, err)
		})
	}
}

func TestRegionalDefectsAreFound(t *testing.T) {
	defer func(m float64, r string) { *minutes, *remote = m, r }(*minutes, *remote)
	for _, d := range regional.Defects {
		t.Run(d.Mutant, func(t *testing.T) {
			t.Setenv("LIMITD_MUTANT", d.Mutant)
			*minutes, *remote = 0, d.Fault
			var err error
			for i := range uint64(20) {
				_, err = runChild(*first + i)
				if err != nil && strings.Contains(err.Error(), " "+d.Checker+": ") {
					t.Logf("seed %d: %v", *first+i, err)
					return
				}
			}
			t.Errorf("%s does not report it: %v", d.Checker, err)
		})
	}
}
