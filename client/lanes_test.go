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

func TestALaneThatCannotBeOpenedSuspendsAllLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &endpoint{lanes: newLanes(3)}
		e.nonvoter.Store(new(time.Now()))
		tries := 0
		run := func(opens bool) bool {
			return e.runAlone(t.Context(), sharing{allowed: true, policy: "p"}, func() bool {
				tries++
				return opens
			})
		}
		equal(t, run(true), true)
		equal(t, run(false), false)
		equal(t, run(true), false)
		equal(t, tries, 2)
		time.Sleep(laneSuspension)
		equal(t, run(true), true)
	})
}
