//go:build streams || completions

package llm

import (
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// Each stream has a tenant of its own, so that its charge can be told apart. All share the permits.
const (
	streamPermits = 8
	streamPolicy  = `policy.llm.rule = [
		{ name = "permits", limits = "concurrent:8" },
		{ name = "tokens", by = "tenant", limits = "log:1000000/1h", cost = "tokens", charge = "commit" },
		{ name = "spend", by = "tenant", limits = "log:1000000/1h", cost = "cents", charge = "commit" }]`
	streamEstimate = 1002 // max_tokens, and 2 for the prompt

	// settleWithin is longer than the outage with an election, and shorter than the ttl of a hold that has leaked.
	settleWithin = 40 * time.Second
)

const (
	failNever = iota
	failAtOnce
	failMidway
)

const (
	hangUpNever = iota
	hangUpSoon  // at a random time after the request
	hangUpWhenCalled
	hangUpAfterWords
)

// plannedStream is one request to a proxy, with what the provider and the client will do to it.
type plannedStream struct {
	name, proxy      string
	words, actual    int
	gap, soon        time.Duration
	failure, hangUp  int
	wordsBeforeLeave int

	called    func()        // by the provider
	delivered chan struct{} // closed when the client has data, or has left
	calls     int           // of the provider

	status  int
	text    string
	hungUp  bool
	endedAt atomic.Pointer[time.Time]
}

func planStream(rng *rand.Rand, n int) *plannedStream {
	s := &plannedStream{
		name: fmt.Sprintf("t%06d", n), words: 1 + rng.IntN(8), actual: 10 + rng.IntN(300),
		gap: time.Duration(rng.IntN(10)) * time.Millisecond, soon: time.Duration(rng.IntN(30_000)) * time.Microsecond,
		failure: max(0, rng.IntN(10)-7), hangUp: max(0, rng.IntN(6)-2), delivered: make(chan struct{}),
	}
	s.wordsBeforeLeave = 1 + rng.IntN(s.words)
	return s
}

type tokenUsage struct{ used, held int }
