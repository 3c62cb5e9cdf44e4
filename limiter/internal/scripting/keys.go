package scripting

import (
	"bytes"
	"fmt"
	"slices"

	"limitd/internal/base/glob"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/state"
)

// MaxKeysRecords is the most records, in all namespaces, with which KEYS runs. It reads the
// whole table while other calls wait.
const MaxKeysRecords = 100_000

// maxSortedKeys is the longest reply of KEYS that is sorted for its reader. Redis promises no
// order, and sorting takes longer than the scan.
const maxSortedKeys = 1000

func (r *Runner) matchingKeys(c *call.Call, pattern []byte) call.Reply {
	records := 0
	for ns := range 256 {
		records += r.tx.Table.Len(uint8(ns))
	}
	if records > MaxKeysRecords {
		return data.Error(fmt.Sprintf("ERR KEYS is refused above %d stored records, and there are %d; use SCAN", MaxKeysRecords, records))
	}
	keys, _ := r.tx.Table.Scan(c.NS, 0, 1<<30, r.tx.Now)
	written := r.tx.Written(c.NS)
	keys = append(keys, written...)
	pending := len(written) > 0 || r.tx.Barrier // a flush may have removed any
	work := 256 + records
	for _, key := range keys {
		work += 1 + len(key)*len(pattern)/256
	}
	r.tx.AddWork(min(work, state.RoundWork))
	if work > 2*state.CallWork {
		return data.Error("ERR the pattern is too long for this many keys; use SCAN")
	}
	keys = slices.DeleteFunc(keys, func(key []byte) bool {
		if !glob.Match(pattern, key) || !call.UserOf(c).MayUse(key) {
			return true
		}
		return pending && r.tx.Records(r.tx.Key(c.NS, key)) == 0
	})
	if pending || len(keys) <= maxSortedKeys {
		slices.SortFunc(keys, bytes.Compare)
	}
	reply := data.Array()
	reply.Items = make([]call.Reply, 0, len(keys))
	for _, key := range slices.CompactFunc(keys, bytes.Equal) {
		reply.Items = append(reply.Items, data.Bulk(key))
	}
	return reply
}
