package workload

import (
	"context"
	"fmt"
	"strconv"
)

// bulkLimits are large enough that 1% of each covers several calls, so that an asynchronous
// charge can be answered while others of the same record are uncommitted.
var bulkLimits = []string{"500/5s", "token:700/10s", "leaky:100/1s,queue=499", "fixed:400/3s", "sliding:600/5s", "log:300/2s"}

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

// confirm sometimes waits until the connection's earlier writes are committed.
func (k *worker) confirm() {
	cmd := [][]string{{"WAIT", "1", "1500"}, {"WAITAOF", "0", "1", "1500"}}[k.r.IntN(2)]
	if k.r.IntN(4) > 0 || k.conn == nil {
		return
	}
	k.ask(k.node, []call{{op: &waitOperation, cmd: cmd, tag: k.w.tag.Add(1), after: k.answered}})
	k.answered = nil
}
