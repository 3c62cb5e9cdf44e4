//go:build e2e

package e2e

import (
	"encoding/json"
	"testing"
	"time"
)

func TestNewClusterHasAllFeaturesAndItsDateCanBeCorrected(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "")
	c.start(c.nodes[1])
	var err error
	eventually(t, 20*time.Second, "a reply before the bootstrap", func() bool {
		err = c.nodes[1].r.Do(t.Context(), "RL.TAKE", "k", "sliding:10/1h,round=down").Err()
		return code(err) != "" && code(err) != "LOADING"
	})
	if !notCharged(err) {
		t.Errorf("before the bootstrap: %v, want an error that clients retry", err)
	}
	c.start(c.nodes[0])
	c.start(c.nodes[2])
	c.nodes[1].r.ints("RL.TAKE", "k", "sliding:10/1h,round=down")
	c.awaitAllDecide()

	follower := c.others(c.leader())[0]
	calendar := func(args ...string) (fields map[string]any) {
		stdout, stderr, _ := limitd(t, append([]string{"cluster", "calendar", "--json", "--addr", follower.resp}, args...)...)
		if err := json.Unmarshal([]byte(stdout), &fields); err != nil {
			t.Fatalf("calendar %v: %v: %s", args, err, stderr)
		}
		return fields
	}
	awaitDrift := func(want time.Duration) {
		eventually(t, 20*time.Second, "a drift of "+want.String(), func() bool {
			ms, known := calendar()["drift_ms"].(float64)
			return known && (time.Duration(ms)*time.Millisecond-want).Abs() < time.Minute
		})
	}
	calendar("-30h")
	awaitDrift(-30 * time.Hour)
	calendar("--sync")
	awaitDrift(0)
}
