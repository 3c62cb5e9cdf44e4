// Package refusal logs the requests that a limit has refused. Libraries often swallow such an
// error, and then hang or admit everything, so the operator has to be told.
//
// A refusal is recognised by its text, which is all that a follower learns from the leader.
package refusal

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// Interval is the least time between two lines about one kind of refusal.
const Interval = 10 * time.Minute

// maxText bounds the part of an error that is searched and logged. A script can reply with any text.
const maxText = 300

type kind struct {
	phrase  string // part of the error; the first kind that matches counts
	setting string // the one to raise; "" if the limit is fixed
}

var kinds = [...]kind{
	{"limits.max_queue_requests", "limits.max_queue_requests, limits.max_queue_bytes"},
	{"limits.max_memory", "limits.max_memory"},
	{"limits.max_key", "limits.max_key"},
	{"limits.max_ids", "limits.max_ids"},
	{"limits.max_hold", "limits.max_hold"},
	{"limits.max_log_entries", "limits.max_log_entries"},
	{"limits.max_records_per_key", "limits.max_records_per_key"},
	{"resp.max_args", "resp.max_args"},
	{"resp.max_arg_bytes", "resp.max_arg_bytes"},
	{"resp.max_request_bytes", "resp.max_request_bytes"},
	{"resp.max_pipeline", "resp.max_pipeline"},
	{"resp.output_buffer", "resp.output_buffer"},
	{"too many subscriptions", "resp.max_buffers"},
	{"resp.max_buffers", "resp.max_buffers"},
	{"clients reached for this address", "resp.max_clients_per_ip"},
	{"max number of clients reached", "resp.max_clients"},
	{"http.max_clients", "http.max_clients"},
	{"http.max_upstash_body", "http.max_upstash_body"},
	{phrase: "faster than the leader can run"},
	{phrase: "are spaced out"},
	{phrase: "too big inline request"},
	{phrase: "command takes at most"},
	{phrase: "too many patterns"},
	{phrase: "too many prefixes"},
	{phrase: "a transaction holds at most"},
	{phrase: "can watch at most"},
	{phrase: "a string has at most"},
	{phrase: "a member has at most"},
	{phrase: "a field has at most"},
	{phrase: "a message has at most"},
	{phrase: "a script has at most"},
	{phrase: "sets of one command have at most"},
	{phrase: "set has at most"},
	{phrase: "a hash value has at most"},
	{phrase: "a list element has at most"},
	{phrase: "the body is larger than"},
	{phrase: "the pattern is too long"},
	{phrase: "KEYS is refused above"},
	{phrase: "the reply is too large"},
	{phrase: "the replies of this command and its pipeline exceed"},
	{phrase: "too many records at once"},
	{phrase: "transaction is too large"},
	{phrase: "script exceeded its budget"},
	{phrase: "scripts keep exceeding their budget"},
	{phrase: "live holds; nothing was reserved"},
}

// Log is safe for concurrent use.
type Log struct {
	log     *slog.Logger
	started time.Time
	seen    [len(kinds)]struct {
		next  atomic.Int64 // the time since started from which a line is due
		count atomic.Uint64
	}
}

// NewLog returns a Log. With a nil logger it says nothing.
func NewLog(log *slog.Logger) *Log { return &Log{log: log, started: time.Now()} }

// Note logs an error if it is a refusal by a limit, and the first of its kind for an [Interval].
// from is the client's address, or a word for where the error arose.
func (l *Log) Note(text, from string) {
	text = text[:min(len(text), maxText)]
	i := slices.IndexFunc(kinds[:], func(k kind) bool { return strings.Contains(text, k.phrase) })
	if i < 0 || l.log == nil {
		return
	}
	seen, now := &l.seen[i], time.Since(l.started)
	total, next := seen.count.Add(1), seen.next.Load()
	if int64(now) < next || !seen.next.CompareAndSwap(next, int64(now+Interval)) {
		return
	}
	fields := []any{"error", text, "from", from, "total", total}
	if setting := kinds[i].setting; setting != "" {
		fields = append(fields, "raise", setting)
	}
	l.log.Warn("a limit refused a request; its library may hide the error", fields...)
}
