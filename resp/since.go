package resp

// addedIn has the release that added a command, where that is later than the release of its group.
// COMMAND DOCS reports it, and "make compat" checks it against each release.
var addedIn = map[string]string{
	"multi":     "0.2.0",
	"exec":      "0.2.0",
	"discard":   "0.2.0",
	"watch":     "0.2.0",
	"unwatch":   "0.2.0",
	"waitaof":   "0.3.0",
	"rl.ban":    "0.3.0",
	"rl.credit": "0.3.0",
	"rl.events": "0.3.0",
	"rl.holds":  "0.3.0",
	"rl.usage":  "0.3.0",
	"rl.adjust": "0.4.0",
	"rl.drain":  "0.4.0",
	"rl.purge":  "0.4.0",
}
