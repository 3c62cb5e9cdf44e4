// Package traffic remembers what a node's calls have done to plain keys, and what scripts cost. It is for
// display: nothing here is replicated, or has a part in a decision.
//
// Its memory is bounded, and its types are safe for concurrent use. Times are in ns on a clock of the caller.
package traffic

import (
	"bytes"
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/base/topk"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
)

const (
	// Window is how often recent counts turn over. They cover the present window and the one before.
	Window = 5 * time.Minute

	// In each second, the first exactCalls are all counted. Of the others, one in sampleEvery stands for the rest.
	exactCalls  = 2000
	sampleEvery = 32

	keysPerCall = 8 // further keys of a call are not counted
)

// Keys counts the calls on each key, and remembers their limits and denials. The zero value is ready.
type Keys struct {
	second atomic.Int64
	seen   atomic.Int64 // calls in that second, up to about exactCalls

	mu     sync.Mutex
	window int64
	calls  [2]*topk.Counter[uint8] // by namespace, in this window and the previous one; may be nil
	limits *limitCache             // nil until it is needed
}

var seed = maphash.MakeSeed()

func hashOf(ns uint8, key []byte) uint64 { return maphash.Bytes(seed, key) + uint64(ns) }

// Record notes answered calls. denials says that some were denied, and those are never left to the sample.
func (k *Keys) Record(calls []call.Call, denials bool, now int64) {
	first, step := k.sample(len(calls), now)
	if first >= len(calls) && !denials {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.turnOver(now)
	for i := first; i < len(calls); i += step {
		k.count(&calls[i], int64(step))
	}
	if denials {
		first = 0
		step = 1
	}
	for i := first; i < len(calls); i += step {
		k.noteLimits(&calls[i], now)
	}
}

// sample says which of n calls to count: the first, and the distance to each next one.
func (k *Keys) sample(n int, now int64) (first, step int) {
	second := now / int64(time.Second)
	if second > k.second.Load() {
		k.second.Store(second)
		k.seen.Store(0)
	}
	if k.seen.Load() >= exactCalls {
		return rand.IntN(sampleEvery), sampleEvery
	}
	k.seen.Add(int64(n))
	return 0, 1
}

func (k *Keys) turnOver(now int64) { shift(&k.calls, advance(&k.window, now)) }

// advance moves to the window of a time, and returns how many windows have begun.
func advance(window *int64, now int64) int64 {
	begun := max(0, now/int64(Window)-*window)
	*window += begun
	return begun
}

// shift makes the counts of the present window those of the previous one, once for each window that has begun.
func shift[T any](counts *[2]T, begun int64) {
	for range min(begun, 2) {
		*counts = [2]T{1: counts[0]}
	}
}

func (k *Keys) count(c *call.Call, weight int64) {
	switch {
	case c.Op == call.Exec:
		subs := call.SubCalls(c)
		for i := range subs {
			k.count(&subs[i], weight)
		}
	case c.Op == call.Command && call.CommandOf(c).Script != call.NoScript:
		if !call.Runnable(c) {
			return
		}
		keys := data.CountedKeys(c.Body.Args[2:])
		for _, key := range keys[:min(len(keys), keysPerCall)] {
			k.add(c.NS, key, weight)
		}
	case c.Decides() || IsCommand(c):
		for i := range keysPerCall {
			key, ok := c.KeyAt(i)
			if !ok {
				break
			}
			k.add(c.NS, key, weight)
		}
	}
}

// IsCommand reports whether a call is a script, a data command, or a Redis command on whole keys.
func IsCommand(c *call.Call) bool {
	switch c.Op {
	case call.Exists:
		return string(c.Key) != call.ProbeKey // readiness checks are not traffic
	case call.Reset, call.Type, call.TTL:
		return true
	case call.Command:
		cmd := call.CommandOf(c)
		return cmd.Data != nil || cmd.Script != call.NoScript
	}
	return false
}

func (k *Keys) add(ns uint8, key []byte, weight int64) {
	if k.calls[0] == nil {
		k.calls[0] = &topk.Counter[uint8]{}
	}
	k.calls[0].AddMany(hashOf(ns, key), ns, key, weight)
}

// KeyCalls is about how many calls have named a key recently.
type KeyCalls struct {
	NS    uint8
	Key   []byte
	Calls int64
}

// Counted returns the keys that have the most calls, in no order, and once for each window.
func (k *Keys) Counted(now int64) (all []KeyCalls) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.turnOver(now)
	for _, window := range k.calls {
		if window != nil {
			window.Each(func(ns uint8, key []byte, n int64) { all = append(all, KeyCalls{ns, bytes.Clone(key), n}) })
		}
	}
	return all
}

// Calls is about how many calls have named a key recently. It can be 0 for a key that is not among the busiest.
func (k *Keys) Calls(ns uint8, key []byte, now int64) (n int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.turnOver(now)
	for _, window := range k.calls {
		if window != nil {
			n += window.Count(hashOf(ns, key))
		}
	}
	return n
}
