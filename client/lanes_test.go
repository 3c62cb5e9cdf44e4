package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestACrowdedPolicyWaitsForALaneAgainAfterALocalAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLanes(1)
		waited := func(policy string, timeout time.Duration) time.Duration {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			began := time.Now()
			equal(t, l.enter(ctx, policy), false)
			return time.Since(began)
		}
		answerAfter := func(took time.Duration) {
			l.leave("p", time.Now().Add(-took))
			equal(t, l.enter(t.Context(), "p"), true)
		}
		equal(t, l.enter(t.Context(), "p"), true)
		equal(t, waited("p", time.Minute), maxLaneWait)
		equal(t, waited("other", 200*time.Millisecond), 50*time.Millisecond)
		answerAfter(time.Millisecond)
		equal(t, waited("p", time.Minute), 0)
		time.Sleep(minCrowded)
		answerAfter(80 * time.Millisecond)
		equal(t, waited("p", time.Minute), 0)
		answerAfter(time.Millisecond)
		equal(t, waited("p", time.Minute), maxLaneWait)
	})
}
