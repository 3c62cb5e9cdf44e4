//go:build e2e || race

package failover

import (
	"context"
	"strconv"
	"time"

	"limitd/e2e/framework"
)

// Without fast failover, a busy machine does not depose a leader.
const asyncSettings = "[raft]\nfast_failover = false\n[limits]\ndurability = 'async'\nrequest_timeout = '8s'\nleader_wait = '8s'"

// earlyAnswers is how many calls the running nodes have answered before their commit.
func earlyAnswers(c *framework.Cluster) (n int) {
	for _, nd := range c.Nodes {
		if nd.Running() {
			calls, _ := strconv.Atoi(nd.Client.InfoFields()["async_calls"])
			n += calls
		}
	}
	return n
}

// answersEarly repeats a call until the leader answers it before its commit.
func answersEarly(c *framework.Cluster, what string, call func()) {
	c.T.Helper()
	before := earlyAnswers(c)
	framework.Eventually(c.T, 20*time.Second, what+" is answered early", func() bool {
		call()
		return earlyAnswers(c) > before
	})
}

// remaining is what RL.PEEK says is left.
func remaining(c framework.Client, key, limit string) int64 {
	c.T.Helper()
	var v []int64
	framework.Eventually(c.T, 20*time.Second, "an answer to RL.PEEK", func() bool {
		var err error
		v, err = c.Do(context.Background(), "RL.PEEK", key, limit).Int64Slice()
		return err == nil && len(v) == 7
	})
	return v[2]
}
