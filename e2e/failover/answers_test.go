//go:build e2e

package failover

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
)

// Each step is a command and the beginning of its reply. @ becomes the node's id.
const ordinaryUse = `RL.TAKE a@ 1000/1w COST 990 -> [1 1000 10
RL.TAKE a@ 1000/1w COST 10 ID c@ -> [1 1000 0
RL.REFUND a@ 10/1w 10 ID c@ -> [1 10 0
RL.PEEK a@ 1000/1w -> [1 1000 10
RL.TAKE b@ log:1/1h ID f@ -> [1 1 0
RL.REFUND b@ log:1/1h 1 ID f@ -> [1 1 1
RL.TAKE b@ log:1/1h ID f@ -> [1 1 0
RL.TAKE b@ log:1/1h ID g@ -> [0 1 0
RL.TAKE c@ 10/1w COST 10 -> [1 10 0
RL.TAKE c@ 1000/1w -> [1 1000 989
RL.TAKE c@ 10/1w -> [0 10 0
RL.TAKE d@ 0/1h ID z -> [0 0 0 -1
CL.THROTTLE d@ -1 1 60 -> [1 0 0 -1 0]
RL.TAKE e@ SLIDING:2/day,round=down -> [1 2 1
MULTI -> OK
CL.THROTTLE f@ 9 1 3600 -> QUEUED
DISCARD -> OK
MULTI -> OK
CL.THROTTLE f@ 9 1 3600 -> QUEUED
CL.THROTTLE f@ 9 1 3600 -> QUEUED
EXEC -> [[0 10 9 -1 3600] [0 10 8 -1 7200]]
RL.TAKE g@ fixed:5/year,tz=Europe//Berlin -> [1 5 4
RL.CLUSTER CALENDAR 40000000000 -> OK
RL.CLUSTER CALENDAR -> 40000000000
RL.TAKE g@ fixed:5/year,tz=Europe/Berlin -> [1 5 3
RL.CLUSTER CALENDAR 0 -> OK
RL.TAKE g@ fixed:5/year,tz=Europe/Berlin -> [1 5 2`

func TestEveryNodeAnswersOrdinaryUse(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, "[limits]\nrequest_timeout = \"4s\"")
	c.StartAll()
	for _, nd := range c.Nodes {
		conn := nd.Client.Conn()
		for step := range strings.SplitSeq(strings.ReplaceAll(ordinaryUse, "@", nd.ID), "\n") {
			command, want, _ := strings.Cut(step, " -> ")
			var args []any
			for word := range strings.FieldsSeq(command) {
				args = append(args, word)
			}
			if got, err := conn.Do(context.Background(), args...).Result(); !strings.HasPrefix(fmt.Sprint(got)+" ", want+" ") {
				t.Errorf("%s: got %v, %v; want %s", command, got, err, want)
			}
		}
		conn.Close()
	}
	c.AwaitSameHash(c.Nodes...)
}

// go-redis resends a whole pipeline whose first reply is TRYAGAIN.
func TestPipelineInDoubtIsNotResent(t *testing.T) {
	t.Parallel()
	ctx, c := context.Background(), framework.StartCluster(t, 3)
	// A pipeline sent after the follower has given up on the leader is not in doubt: try again.
	framework.Eventually(t, time.Minute, "a pipeline is reported to be in doubt", func() bool {
		c.AwaitAllReady()
		leader := c.Leader()
		r := redis.NewClient(&redis.Options{Addr: c.Others(leader)[0].Addr, ReadTimeout: time.Minute})
		defer r.Close()
		if err := leader.Cmd.Process.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		defer leader.Cmd.Process.Signal(syscall.SIGCONT)
		pipe := r.Pipeline()
		peek, take := pipe.Do(ctx, "RL.PEEK", "k", "100/1d"), pipe.Do(ctx, "RL.TAKE", "k", "100/1d")
		pipe.Exec(ctx)
		if take.Err() == nil || framework.ErrorCode(take.Err()) != "INDOUBT" {
			return false
		}
		if framework.ErrorCode(peek.Err()) != "BUSY" {
			t.Fatalf("beside a call in doubt: %v", peek.Err())
		}
		return true
	})
}
