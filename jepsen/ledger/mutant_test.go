//go:build mutant

package ledger

import (
	"errors"
	"testing"

	"limitd/mutant"
)

// Each defect must be reported by the check of its invariant, in a seed that passes without it.
func TestDefectsBreakTheirInvariant(t *testing.T) {
	for defect, check := range map[string]string{
		"total-skips-flag":          Conservation,
		"total-under-override":      OneRow,
		"period-forgotten":          Periods,
		"bill-ignored":              OneRow,
		"unbilled-period-forgotten": WhoPaid,
		"paid-twice":                WhoPaid,
		"total-stops-when-full":     FullMemory,
		"keep-not-extended":         Retention,
		"check-refunded-twice":      Refund,
		"export-skips-first-day":    Exports,
	} {
		t.Run(defect, func(t *testing.T) {
			defer mutant.Choose("")
			mutant.Choose(defect)
			for seed := *first; seed < *first+40; seed++ {
				_, err := runSeed(t, seed, *length)
				failure, ok := errors.AsType[*Failure](err)
				if !ok || failure.Check != check {
					continue
				}
				t.Logf("seed %d, step %d: %s", seed, failure.Step, failure.Detail)
				mutant.Choose("")
				if _, err := runSeed(t, seed, failure.Step); err != nil {
					t.Errorf("it fails without the defect too: %v", err)
				}
				return
			}
			t.Errorf("the check %s does not report it", check)
		})
	}
}
