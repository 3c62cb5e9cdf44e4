package algo

import "sort"

// A log has one of two layouts, both in 8-byte words:
//
//	plain    (time, weight) for each entry
//	indexed  a running total, then (tag | 2^63, time, running total) for each entry
//
// A plain log is summed entry by entry. In an indexed log the weight of any range is the
// difference of two totals, which wrap at 2^64, so a decision is two binary searches.
// Dropping whole entries from the front leaves a valid log in either layout. The top bit
// of the second word tells them apart. A log becomes indexed when it grows long or gets a
// tracked charge.

const (
	// LogEntry is the size of an entry of a plain log, in bytes.
	LogEntry = 16
	// IndexedLogEntry is the size of an entry of an indexed log, in bytes.
	IndexedLogEntry = 24
	// PlainLogEntries is the length beyond which a log is indexed.
	PlainLogEntries = 128

	// An indexed log returns to the plain layout before it outgrows a record (16 MiB).
	// The gap keeps a log near that size from being converted back and forth.
	maxIndexed   = 690_000
	reindexBelow = 600_000

	indexedBit = -1 << 63
)

// logState is a log as it counts at some time.
type logState struct {
	State
	indexed bool
	n       int   // entries
	since   int64 // entries up to this time have expired
	first   int   // the first entry that has not
	used    int64 // the weight from there on
}

// readLog reads a log. It reports false for a state that no sequence of charges produces.
// Of a long indexed log it checks only the two ends.
func readLog(state State, since int64) (s logState, ok bool) {
	s = logState{State: state, since: since}
	size := state.Len()
	if size%8 != 0 || len(state.Head)%8 != 0 {
		return s, false
	}
	if s.indexed = size >= 16 && s.word(1) < 0; s.indexed {
		size -= 8
	}
	if s.n = size / s.entrySize(); size%s.entrySize() != 0 {
		return s, false
	}
	if s.indexed && s.n > PlainLogEntries {
		s.first = sort.Search(s.n, func(i int) bool { return s.time(i) > since })
		s.used = s.total(s.n) - s.total(s.first)
		newest := s.newest(s.n)
		return s, int64(s.n-s.first) <= s.used && s.used <= 2*maxUnits && newest <= maxSpan && (s.used == 0 || newest > since)
	}
	for s.first < s.n && s.time(s.first) <= since {
		s.first++
	}
	before := since
	for i := s.first; i < s.n; i++ {
		at, weight := s.time(i), s.weight(i)
		if s.used += weight; at < before || weight < 1 || weight > maxUnits || s.used > 2*maxUnits || s.indexed && s.word(3*i+1) >= 0 {
			return s, false
		}
		before = at
	}
	return s, before <= maxSpan
}

func (s *logState) word(i int) int64 {
	if n := len(s.Head) / 8; i >= n {
		return word(s.Tail, i-n)
	}
	return word(s.Head, i)
}

func (s *logState) entrySize() int {
	if s.indexed {
		return IndexedLogEntry
	}
	return LogEntry
}

// total is the running total before entry i of an indexed log.
func (s *logState) total(i int) int64 { return s.word(3 * i) }

func (s *logState) time(i int) int64 {
	if s.indexed {
		return s.word(3*i + 2)
	}
	return s.word(2 * i)
}

func (s *logState) weight(i int) int64 {
	if s.indexed {
		return s.total(i+1) - s.total(i)
	}
	return s.word(2*i + 1)
}

func (s *logState) tag(i int) uint64 {
	if s.indexed {
		return uint64(s.word(3*i+1) &^ indexedBit)
	}
	return 0
}

// newest is the time of the last live entry before entry n, or since if there is none.
func (s *logState) newest(n int) int64 {
	if n == s.first {
		return s.since
	}
	return s.time(n - 1)
}

// reach returns the entry with which the live weight first exceeds units, or n, and the
// live weight before that entry.
func (s *logState) reach(units int64) (i int, before int64) {
	if s.indexed {
		base := s.total(s.first)
		i = s.first + sort.Search(s.n-s.first, func(i int) bool { return s.total(s.first+i+1)-base > units })
		return i, s.total(i) - base
	}
	for i = s.first; i < s.n && before+s.weight(i) <= units; i++ {
		before += s.weight(i)
	}
	return i, before
}

// wantsIndex reports whether the log should be indexed after the charge q.
func (s *logState) wantsIndex(q *Request) bool {
	live := s.n - s.first
	if s.indexed {
		return live < maxIndexed
	}
	return !q.Legacy && live < reindexBelow && (live >= PlainLogEntries || q.Tag != 0)
}

// logWriter builds the effect of a change to a log.
type logWriter struct {
	Effect
	indexed              bool
	total, newest, since int64
}

// rewrite begins a change that drops the expired entries and those from entry i on.
func (s *logState) rewrite(i int, buf []byte) logWriter {
	w := logWriter{indexed: s.indexed, newest: s.newest(i), since: s.since}
	w.Effect = Effect{Op: Splice, Drop: s.first * s.entrySize(), Cut: (s.n - i) * s.entrySize(), State: buf[:0], Entries: i - s.first}
	if s.indexed {
		w.total = s.total(i)
	}
	return w
}

// convert begins a change that writes the live entries in the other layout.
func (s *logState) convert(buf []byte) logWriter {
	w := logWriter{Effect: Effect{Op: Splice, Drop: s.Len(), State: buf[:0]}, indexed: !s.indexed, since: s.since}
	if w.indexed {
		w.State = appendWord(w.State, 0)
	}
	for i := s.first; i < s.n; i++ {
		w = w.add(s.time(i), s.weight(i), 0)
	}
	return w
}

func (w logWriter) add(time, weight int64, tag uint64) logWriter {
	w.total, w.newest = w.total+weight, time
	w.Entries++
	if w.indexed {
		w.State, weight = appendWord(w.State, int64(tag)|indexedBit), w.total
	}
	w.State = appendWord(appendWord(w.State, time), weight)
	return w
}

// finish stores the change in e and returns the time of the newest entry.
func (w logWriter) finish(e *Effect, period int64) (newest int64) {
	if w.indexed && w.Entries == 0 {
		w.Cut += 8 // the leading total
	}
	newest = min(max(w.newest, w.since), maxSpan)
	*e, e.Expiry = w.Effect, newest+period
	return newest
}
