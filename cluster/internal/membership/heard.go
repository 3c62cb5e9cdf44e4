package membership

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	heardLasts = 10 * time.Second // after the last sign of a node
	maxHeard   = 32
)

// heardNodes holds nodes outside the cluster that were heard lately. Times are of the boot clock.
type heardNodes struct {
	mu    sync.Mutex
	nodes map[string]heardNode // by ID
}

type heardNode struct {
	resp  string // its client address; "": unknown
	heard int64
}

func (h *heardNodes) note(id, resp string, now int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.forgetSilent(now)
	before, known := h.nodes[id]
	if !known && len(h.nodes) >= maxHeard {
		return
	}
	if h.nodes == nil {
		h.nodes = map[string]heardNode{}
	}
	h.nodes[id] = heardNode{cmp.Or(resp, before.resp), now}
}

func (h *heardNodes) recent(now int64) map[string]heardNode {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.forgetSilent(now)
	return maps.Clone(h.nodes)
}

// ids returns those of the recent nodes, sorted and separated by spaces.
func (h *heardNodes) ids(now int64) string {
	return strings.Join(slices.Sorted(maps.Keys(h.recent(now))), " ")
}

func (h *heardNodes) forgetSilent(now int64) {
	maps.DeleteFunc(h.nodes, func(_ string, n heardNode) bool { return now-n.heard > int64(heardLasts) })
}
