package failover

import "testing"

func TestNewLeaderDoesNotHurryBeforeItsFirstPing(t *testing.T) {
	re := reachability{detector: &Detector{pollNow: make(chan struct{}, 1)}}
	re.expectPing(false)
	for range 3 * lostPings {
		re.expectPing(true)
	}
	if len(re.detector.pollNow) > 0 {
		t.Error("it would confirm outdated reports by polls in quick succession")
	}
}
