package regional

// Defects are the mutants that prove the checkers, each with a fault that exposes it.
var Defects = []struct{ Mutant, Checker, Fault string }{
	{"regional-share-unbounded", "regional-share", "far"},
	{"regional-no-margin", "regional-margin", "far"},
	{"report-skips-counters", "regional-excess", "far"},
	{"report-recorded-twice", "regional-totals", "deaf"},
	{"report-ignores-id", "regional-totals", "far"},
	{"report-billed-on-arrival", "regional-totals", "far"},
	{"stop-drops-reports", "regional-loss", "stop"},
	{"wait-skips-reports", "regional-loss", "far"},
	{"report-overtaken", "regional-order", "far"},
	{"regional-age-unbounded", "regional-freshness", "slow-quorum"},
	{"cut-off-waits", "regional-cut-off", "cut-idle"},
	{"regional-any-rule", "regional-at-leader", "far"},
	{"denial-out-of-touch", "regional-freshness", "cut-idle"},
}
