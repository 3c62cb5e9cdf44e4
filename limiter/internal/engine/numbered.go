package engine

import (
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/state"
)

// Recall is called before a round decides the calls of a numbered batch from an index on. It answers
// those that must not be decided, and returns the index of the first that may be.
func (r *Round) Recall(b *Batch, calls []call.Call, from int) int {
	n, err := r.slots.Recall(&b.ID, calls, from)
	b.refused = err != nil
	for ; b.refused && n < len(calls); n++ {
		call.SetError(&calls[n], err)
	}
	for i := from; i < n; i++ {
		meta := call.MetaOf(&calls[i])
		meta.Recalled = true
		meta.Timing = state.AfterCommit // the record may not be committed yet
		r.calls++
	}
	return n
}

// Remember is called after a round has answered calls[from:to] of a numbered batch.
func (r *Round) Remember(b *Batch, calls []call.Call, from, to int) {
	if !b.refused {
		r.slots.Remember(&b.ID, calls, from, to)
	}
}
