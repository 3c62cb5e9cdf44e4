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

// Conflict is a running node that holds another history of this cluster.
type Conflict struct {
	RaftID string
	Resp   string // its client address; "": unknown
}

// conflicts holds the rivals that were heard lately. Times are of the boot clock.
type conflicts struct {
	mu     sync.Mutex
	rivals map[string]heardRival // by Raft ID

	reported   string // the Raft IDs in the last log line; only report uses these two
	reportedAt int64
}

type heardRival struct {
	Conflict
	heard int64
}

func (c *conflicts) note(rival Conflict, now int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before, known := c.rivals[rival.RaftID]
	if !known && len(c.rivals) >= maxConflicts {
		return
	}
	if c.rivals == nil {
		c.rivals = map[string]heardRival{}
	}
	rival.Resp = cmp.Or(rival.Resp, before.Resp)
	c.rivals[rival.RaftID] = heardRival{rival, now}
}

// list returns the rivals in the order of their Raft IDs.
func (c *conflicts) list(now int64) (list []Conflict) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.rivals, func(_ string, r heardRival) bool { return now-r.heard > int64(conflictLasts) })
	for _, id := range slices.Sorted(maps.Keys(c.rivals)) {
		list = append(list, c.rivals[id].Conflict)
	}
	return list
}

// report logs a conflict when it begins, changes or ends, and now and then while it lasts.
func (c *conflicts) report(log *slog.Logger, now int64) {
	var ids []string
	for _, rival := range c.list(now) {
		ids = append(ids, rival.RaftID)
	}
	nodes := strings.Join(ids, " ")
	if nodes == c.reported && (nodes == "" || now-c.reportedAt < int64(conflictReminder)) {
		return
	}
	c.reported, c.reportedAt = nodes, now
	if nodes == "" {
		log.Info("no node with another history of this cluster is heard any more")
		return
	}
	log.Error("nodes with another history of this cluster are running, so limits may be exceeded; compare them with `limitd cluster nodes`, and stop one side", "nodes", nodes)
}
