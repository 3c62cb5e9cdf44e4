package scripting

import (
	"bytes"
	"slices"
	"strconv"

	"limitd/fsm"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/state"
	"limitd/limiter/internal/take"
)

// maxScanCount bounds the keys that one step visits.
const maxScanCount = 10_000

// matchScanCount is the COUNT of a step that has only MATCH. Libraries find a caller's keys by
// scanning the whole table in one script, and steps of ten would spend its budget on overhead.
const matchScanCount = 1000

// scanKeys is SCAN for scripts. Unlike that of a connection, it sees the round's writes.
func (r *Runner) scanKeys(c *call.Call, args [][]byte) call.Reply {
	cursor, problem := data.ParseCursor(args[0])
	if problem != "" {
		return data.Error(problem)
	}
	options, problem := data.ParseScan(args[1:])
	if problem != "" {
		return data.Error(problem)
	}
	count := int(min(options.Count, maxScanCount))
	if options.Pattern != nil && !options.Counted {
		count = matchScanCount
	}
	level := r.tx.Turn.Version
	keys, next := r.tx.Table.ScanRedis(c.NS, cursor, count, r.tx.Now, level)
	written := r.tx.Written(c.NS)
	for _, key := range written {
		if place := r.tx.Table.Cursor(c.NS, key); place >= fsm.PlaceOf(cursor, level) && (next == 0 || place < fsm.PlaceOf(next, level)) {
			keys = append(keys, key)
		}
	}
	work := 64 + count + len(written)
	for _, key := range keys {
		work += len(key) * (1 + len(options.Pattern)) / 256
	}
	r.tx.AddWork(min(work, state.RoundWork))
	if work > data.MaxMatchWork {
		return data.Error("ERR the pattern is too long for this many keys; use a smaller COUNT")
	}
	keys = slices.DeleteFunc(keys, func(key []byte) bool { return !options.Matches(key) || !call.UserOf(c).MayUse(key) })
	slices.SortFunc(keys, bytes.Compare)
	found := data.Array()
	for _, key := range slices.CompactFunc(keys, bytes.Equal) {
		keyType := r.taker.TypeOf(r.tx.Key(c.NS, key))
		if keyType != int64(data.None) && (options.Type == nil || data.Is(options.Type, take.TypeName(keyType))) {
			found.Items = append(found.Items, data.Bulk(key))
		}
	}
	return data.Array(data.Bulk(strconv.FormatUint(next, 10)), found)
}
