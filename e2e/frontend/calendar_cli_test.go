//go:build e2e

package frontend

import (
	"encoding/json"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func TestNewClusterHasAllFeaturesAndItsDateCanBeCorrected(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, "")
	c.Start(c.Nodes[1])
	var err error
	framework.Eventually(t, 20*time.Second, "a reply before the bootstrap", func() bool {
		err = c.Nodes[1].Client.Do(t.Context(), "RL.TAKE", "k", "sliding:10/1h,round=down").Err()
		return framework.ErrorCode(err) != "" && framework.ErrorCode(err) != "LOADING"
	})
	if !framework.NotCharged(err) {
		t.Errorf("before the bootstrap: %v, want an error that clients retry", err)
	}
	c.Start(c.Nodes[0])
	c.Start(c.Nodes[2])
	c.Nodes[1].Client.Ints("RL.TAKE", "k", "sliding:10/1h,round=down")
	c.AwaitAllReady()

	follower := c.Others(c.Leader())[0]
	calendar := func(args ...string) (fields map[string]any) {
		stdout, stderr, _ := framework.RunCLI(t, append([]string{"cluster", "calendar", "--json", "--addr", follower.Addr}, args...)...)
		if err := json.Unmarshal([]byte(stdout), &fields); err != nil {
			t.Fatalf("calendar %v: %v: %s", args, err, stderr)
		}
		return fields
	}
	awaitDrift := func(want time.Duration) {
		framework.Eventually(t, 20*time.Second, "a drift of "+want.String(), func() bool {
			ms, known := calendar()["drift_ms"].(float64)
			return known && (time.Duration(ms)*time.Millisecond-want).Abs() < time.Minute
		})
	}
	calendar("-30h")
	awaitDrift(-30 * time.Hour)
	calendar("--sync")
	awaitDrift(0)
}
