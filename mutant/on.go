//go:build mutant

package mutant

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
)

// Names of the defects.
var Names = []string{
	"ack-before-commit",
	"nosync",
	"local-clock-in-apply",
	"no-clamp-of-t",
	"last-not-in-snapshot",
	"snapshot-without-last-entry",
	"tat-rounded-to-ms",
	"ge-at-burst-edge",
	"refund-twice",
	"void-batch-applied",
	"indoubt-as-refused",
	"denial-out-of-touch",
	"peek-on-read-lease",
	"lease-not-outwaited",
	"transfer-without-guard",
	"takeall-partial",
	"id-not-kept",
	"refund-id-twice",
	"hold-not-counted",
	"hold-settled-twice",
	"policy-versions-mixed",
	"incr-not-stored",
	"watch-ignored",
	"script-not-rolled-back",
	"lease-not-paid",
	"lease-extended",
	"credit-id-not-kept",
	"credit-not-spent",
	"event-not-stored",
	"total-skips-flag",
	"total-under-override",
	"period-forgotten",
	"paid-twice",
	"total-stops-when-full",
	"keep-not-extended",
	"check-refunded-twice",
	"bill-ignored",
	"unbilled-period-forgotten",
	"export-skips-first-day",
	"sync-denial-early",
	"transfer-drops-round",
	"stop-unannounced",
	"moved-members-unsought",
	"superseded-node-serves",
	"async-round-kept",
	"async-id-dropped",
	"async-without-lease",
	"async-lag-unbounded",
	"async-amount-unbounded",
	"async-fails-at-bound",
	"wait-does-not-wait",
	"wait-hides-loss",
	"regional-share-unbounded",
	"regional-no-margin",
	"report-skips-counters",
	"report-recorded-twice",
	"report-ignores-id",
	"report-billed-on-arrival",
	"stop-drops-reports",
	"wait-skips-reports",
	"report-overtaken",
	"regional-age-unbounded",
	"cut-off-waits",
	"regional-any-rule",
}

var chosen atomic.Pointer[string]

func init() { Choose(os.Getenv("LIMITD_MUTANT")) }

// Choose gives the process another defect, or with "" none. It panics on a name that
// is none: a misspelled one would be a defect that nobody can find.
func Choose(name string) {
	if name != "" && !slices.Contains(Names, name) {
		panic(fmt.Sprintf("LIMITD_MUTANT=%s: there is no such defect; there are %s", name, strings.Join(Names, ", ")))
	}
	chosen.Store(&name)
}

// On says whether this process has the defect.
func On(name string) bool { return name == *chosen.Load() }
