//go:build compat

package compat

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/loadgen"
)

// runScriptFor is script, with a prefix in place of each @.
func runScriptFor(c framework.Client, prefix, lines string) {
	c.T.Helper()
	runScript(c, strings.ReplaceAll(lines, "@", prefix))
}

// moveCalendarTo sets the date to noon on the 20th of a month in 2031.
func moveCalendarTo(c framework.Client, month time.Month) {
	c.T.Helper()
	noon := time.Date(2031, month, 20, 12, 0, 0, 0, time.UTC)
	c.Expect("", fmt.Sprint("RL.CLUSTER CALENDAR ", time.Until(noon).Milliseconds()))
}

// textReply is the printed reply of a command, or the prefix of its error.
func textReply(c framework.Client, command string) string {
	var args []any
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	reply, err := c.Do(c.T.Context(), args...).Result()
	if err != nil {
		return "-" + framework.ErrorCode(err)
	}
	return fmt.Sprint(reply)
}

// ledger is a client that knows exactly what it has used of one limit: each of its
// calls has an ID and is retried on the next node until it is answered.
type ledger struct {
	c      *framework.Cluster
	limit  string // also its key
	calls  int
	used   int64
	rounds atomic.Int64
}

func (l *ledger) call(args ...any) (reply []int64, err error) {
	ctx, cancel := context.WithTimeout(l.c.T.Context(), time.Minute)
	defer cancel()
	for {
		l.calls++
		reply, err = l.c.Nodes[l.calls%len(l.c.Nodes)].Client.Do(ctx, args...).Int64Slice()
		if err == nil || framework.ErrorCode(err) == "ERR" || ctx.Err() != nil {
			return reply, err
		}
		time.Sleep(5 * time.Millisecond) // backoff
	}
}

// round takes 2 units, repeats the call on another node, and refunds every third round.
func (l *ledger) round() error {
	round := l.rounds.Add(1)
	id := fmt.Sprint(l.limit, "#", round)
	take := []any{"RL.TAKE", l.limit, l.limit, "COST", 2, "ID", id}
	first, err := l.call(take...)
	if err != nil || first[0] != 1 {
		return fmt.Errorf("%v: %v, %v", take, first, err)
	}
	if again, err := l.call(take...); err != nil || !slices.Equal(first[:3], again[:3]) {
		return fmt.Errorf("%v: first %v, then %v, %v", take, first, again, err)
	}
	if round%3 != 0 {
		l.used += 2
		return nil
	}
	_, err = l.call("RL.REFUND", l.limit, l.limit, 2, "ID", id)
	return err
}

// startLedgers runs a ledger for each algorithm until stop is called.
func startLedgers(c *framework.Cluster) (ledgers []*ledger, stop func()) {
	var running loadgen.Group
	for _, limit := range slowLimits() {
		l := &ledger{c: c, limit: limit}
		ledgers = append(ledgers, l)
		pace := time.Tick(10 * time.Millisecond) // the limit must last
		running.Loop(0, func(int) {
			if err := l.round(); err != nil {
				c.T.Error(err)
				running.Cancel()
			}
			<-pace
		})
	}
	return ledgers, running.Stop
}
