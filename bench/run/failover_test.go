package main

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestOutageIsNotProlongedByHangingCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, down := range []time.Duration{300 * time.Millisecond, time.Hour} {
			var back time.Time
			took, err := outage(t.Context(), func() error { back = time.Now().Add(down); return nil }, func(ctx context.Context) error {
				if time.Now().Before(back) {
					<-ctx.Done()
				}
				return ctx.Err()
			})
			if (err != nil) != (down > failoverPatience) || err == nil && took != down {
				t.Errorf("an outage of %v was measured as %v, %v", down, took, err)
			}
		}
	})
}

func TestOneFailedCallMissesTheFailoverTarget(t *testing.T) {
	for failed := range 2 {
		if ok := failoverErrors(&failovers{failed: failed}).ok(); ok != (failed == 0) {
			t.Errorf("%d errors: ok = %v", failed, ok)
		}
	}
}
