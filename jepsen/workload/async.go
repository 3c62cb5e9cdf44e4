package workload

import (
	"context"
	"fmt"
	"strconv"
	"time"
)

// bulkLimits are large enough that 1% of each covers several calls, so that an asynchronous
// charge can be answered while others of the same record are uncommitted.
var bulkLimits = []string{"500/5s", "token:700/10s", "leaky:100/1s,queue=499", "fixed:400/3s", "sliding:600/5s", "log:300/2s"}

// streamLimits are so large that their charges rarely reach the bound on uncommitted units.
var streamLimits = []string{"20000/1m", "sliding:10000/1s"}

// streamed is how many charges a worker streams in one turn.
const streamed = 3

// waitOperation is WAIT or WAITAOF.
var waitOperation = Operation{F: "wait"}

// burst charges one large limit several times, each call straight after the previous reply.
func (k *worker) burst(ctx context.Context) {
	i := k.r.IntN(len(bulkLimits))
	key := Key{NS: k.ns, limits: bulkLimits[i : i+1], Name: fmt.Sprintf("bulk%d:%d", i, k.index/crowd)}
	for range 2 + k.r.IntN(5) {
		c := k.w.call(limitOperation("take-limit"), key, []string{"RL.TAKE", key.Name, bulkLimits[i], "COST", strconv.Itoa(1 + k.r.IntN(3))})
		if k.r.IntN(4) == 0 {
			c = k.named(c)
		}
		calls := []call{c}
		k.repeat(ctx, calls, k.send(calls))
	}
}

// stream fills the time until the next turn with small charges, so that most faults find the
// leader with early answers that are not committed.
func (k *worker) stream(ctx context.Context) {
	for range streamed {
		i := k.r.IntN(len(streamLimits))
		key := Key{NS: k.ns, limits: streamLimits[i : i+1], Name: fmt.Sprintf("stream%d:%d", i, k.index/crowd)}
		if sleep(ctx, time.Now().Add(k.pace.gap/(streamed+1))) && k.conn != nil {
			k.ask(k.node, []call{k.w.call(limitOperation("take-limit"), key, []string{"RL.TAKE", key.Name, streamLimits[i]})})
		}
	}
}

// confirm sometimes waits until the connection's earlier writes are committed.
func (k *worker) confirm() {
	cmd := [][]string{{"WAIT", "1", "1500"}, {"WAITAOF", "0", "1", "1500"}}[k.r.IntN(2)]
	if k.r.IntN(4) > 0 || k.conn == nil {
		return
	}
	covered := k.answered
	k.answered = nil
	k.ask(k.node, []call{{op: &waitOperation, cmd: cmd, tag: k.w.tag.Add(1), after: covered}})
}
