package cluster

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	conflictLasts    = 10 * time.Second // after the last sign of the rival
	conflictReminder = time.Minute
	maxConflicts     = 32
)

// conflicts holds the rivals that were heard lately. Times are of the boot clock.
type conflicts struct {
	mu     sync.Mutex
	rivals map[string]heardRival // by Raft ID

	reported   string // the Raft IDs in the last log line; only report uses these two
	reportedAt int64
}

type heardRival struct {
	resp  string // its client address; "": unknown
	heard int64
}

func (c *conflicts) note(raftID, resp string, now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before, known := c.rivals[raftID]
	if !known && len(c.rivals) >= maxConflicts {
		return
	}
	if c.rivals == nil {
		c.rivals = map[string]heardRival{}
	}
	c.rivals[raftID] = heardRival{cmp.Or(resp, before.resp), now}
}

// recent forgets the rivals that have fallen silent, and returns the others.
func (c *conflicts) recent(now int64) map[string]heardRival {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.rivals, func(_ string, r heardRival) bool { return now-r.heard > int64(conflictLasts) })
	return maps.Clone(c.rivals)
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
	nodes := strings.Join(slices.Sorted(maps.Keys(c.recent(now))), " ")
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
