package explain

import (
	"cmp"
	"fmt"
	"slices"
)

const (
	maxReplayKeys = 1_000_000
	reportedKeys  = 5
)

// replayKey is the state and the totals of one key of a trace.
type replayKey struct {
	record
	name          string
	window        windowMax
	calls, denied int64
}

func (r *replay) key(name string) (*replayKey, error) {
	k := r.keys[name]
	if k == nil {
		if len(r.keys) == maxReplayKeys {
			return nil, fmt.Errorf("more than %d keys; split the trace by key, or choose another --key-column", maxReplayKeys)
		}
		k = &replayKey{name: name, window: windowMax{length: windowLength(r.limit)}}
		r.keys[name] = k
	}
	return k, nil
}

// reportKeys counts the keys and lists those with the most denials.
func (r *replay) reportKeys(line func(name, format string, args ...any)) {
	var denied []*replayKey
	for _, k := range r.keys {
		if k.denied > 0 {
			denied = append(denied, k)
		}
	}
	slices.SortFunc(denied, func(a, b *replayKey) int {
		return cmp.Or(cmp.Compare(b.denied, a.denied), cmp.Compare(a.name, b.name))
	})
	line("keys", "%d, %d with denials", len(r.keys), len(denied))
	for _, k := range denied[:min(len(denied), reportedKeys)] {
		line("", "%q: %d of %s denied", k.name, k.denied, count(k.calls, "call"))
	}
}
