package rounds

import (
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/limiter/internal/call"
)

func TestAPauseOfTheProcessDoesNotMakeACallSlow(t *testing.T) {
	var s scheduler
	k := kindOf(&call.Call{Op: call.Take})
	for range 2 {
		s.ran(k, 0, int64(time.Minute))
	}
	if !s.admits(k, 0) || len(s.pausedUntil) > 0 {
		t.Errorf("the prediction is %v, with pauses %v", s.predict(k), s.pausedUntil)
	}
}

func TestSlowCallsBesideLightOnes(t *testing.T) {
	const ms = time.Millisecond
	for name, tc := range map[string]struct {
		callers      int
		each, commit time.Duration
		lightOwner   call.Owner
		refusal      string // part of the last BUSY; empty: every call succeeds
	}{
		"time to spare":         {callers: 30, each: 10 * ms, commit: ms},
		"a few very slow calls": {callers: 4, each: 50 * ms, commit: ms},
		"slow commits":          {callers: 75, each: 3 * ms, commit: 10 * ms},
		"overload":              {callers: 70, each: 10 * ms, commit: ms, refusal: "(about 10ms for one like this, and 1ms for a commit)"},
		"a flood":               {callers: 90, each: 20 * ms, commit: ms, refusal: "are spaced out"},
		"another user waits":    {callers: 30, each: 10 * ms, commit: ms, lightOwner: 7, refusal: "(about 10ms each) are spaced out"},
	} {
		t.Run(name, func(t *testing.T) {
			withLeader(t, func(t *testing.T, g *leader) {
				g.chargeTime = tc.each
				g.commitTime = tc.commit
				end := time.Now().Add(3 * time.Second)
				var callers sync.WaitGroup
				var mu sync.Mutex
				failures := map[call.Status]string{}
				for range tc.callers {
					callers.Go(func() {
						for time.Now().Before(end) {
							slow := []call.Call{{Op: call.Command, Body: &call.Body{Args: [][]byte{[]byte("incr"), []byte("n")}}}}
							if s := g.decide(slow); s != call.OK {
								mu.Lock()
								failures[s] = slow[0].ErrorText()
								mu.Unlock()
							}
						}
					})
				}
				for ; time.Now().Before(end); time.Sleep(ms) {
					light := g.take(false)
					light[0].Cost = -1 // a refund needs no room
					light[0].Owner = tc.lightOwner
					if s := g.decide(light); s != call.OK {
						t.Errorf("a light call got %v", s)
					}
				}
				callers.Wait()
				if tc.refusal == "" && len(failures) > 0 {
					t.Errorf("slow calls failed: %v", failures)
				}
				if got := failures[call.Busy]; !strings.Contains(got, tc.refusal) {
					t.Errorf("got the refusal %q, want %q in it", got, tc.refusal)
				}
			})
		})
	}
}
