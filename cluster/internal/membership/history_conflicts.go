package membership

import (
	"log/slog"
	"slices"
	"strings"
	"time"
)

const conflictReminder = time.Minute

// conflicts holds the rivals that were heard lately, by Raft ID.
type conflicts struct {
	heardNodes

	reported   string // the Raft IDs in the last log line; only report uses these two
	reportedAt int64
}

// text is Status.Conflicts.
func (c *conflicts) text(now int64) string {
	var entries []string
	for raftID, r := range c.recent(now) {
		entries = append(entries, raftID+"@"+r.resp)
	}
	slices.Sort(entries)
	return strings.Join(entries, " ")
}

// report logs a conflict when it begins, changes or ends, and now and then while it lasts.
// It returns whether there is one.
func (c *conflicts) report(log *slog.Logger, now int64) bool {
	nodes := c.ids(now)
	if nodes == c.reported && (nodes == "" || now-c.reportedAt < int64(conflictReminder)) {
		return nodes != ""
	}
	c.reported, c.reportedAt = nodes, now
	if nodes == "" {
		log.Info("no node with another history of this cluster is heard any more")
		return false
	}
	log.Error("nodes with another history of this cluster are running, so limits may be exceeded; compare them with `limitd cluster nodes`, and stop one side", "nodes", nodes)
	return true
}
