package rounds

import (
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
