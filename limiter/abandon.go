package limiter

import (
	"bytes"
	"slices"
	"time"

	"limitd/fsm"
	"limitd/internal/auth"
)

// A degraded admission tells its caller that there is no hold to settle. If the check was in
// doubt, the cluster may create one all the same, so the node cancels it when it can.

const (
	commandAbandon = "hold.abandon" // the hold's name, the digest of its check

	maxOrphans   = 10_000 // any further holds are left to expire
	abandonBatch = 256
	abandonPause = 50 * time.Millisecond
)

func init() {
	commands[commandAbandon] = &command{since: fsm.VersionTxn, args: 2, run: (*round).abandonHold}
}

// abandon queues the cancellation of the hold that a check may have created.
func (l *Limiter) abandon(c *Call) {
	digest := checkDigest(c)
	args := [][]byte{[]byte(commandAbandon), bytes.Clone(c.Body.Hold.Name), digest[:]}
	select {
	case l.orphans <- &Call{Op: Command, Owner: c.Owner, Body: &Body{Args: args, User: auth.Anyone}}:
	default:
	}
}

// runAbandons sends the queued cancellations until the cluster has decided them, or until Close.
func (l *Limiter) runAbandons() {
	defer l.stopped.Done()
	var chunk Chunk
	for {
		var next <-chan *Call
		var retry <-chan time.Time
		if len(chunk.Calls) == 0 {
			next = l.orphans
		} else {
			retry = time.After(abandonPause)
		}
		select {
		case <-l.stop:
			return
		case c := <-next:
			chunk.Calls = append(chunk.Calls, *c)
		case <-retry:
		}
		for len(l.orphans) > 0 && len(chunk.Calls) < abandonBatch {
			chunk.Calls = append(chunk.Calls, *<-l.orphans)
		}
		l.answer(&chunk)
		chunk.Calls = slices.DeleteFunc(chunk.Calls, func(c Call) bool { return !c.Status.undecided() })
	}
}

// abandonHold cancels a hold if the given check created it. If there is none, it uses up the
// name, because the check may still be on its way.
func (r *round) abandonHold(c *Call, args [][]byte) Reply {
	cancel := &Call{Op: Settle, Owner: c.Owner, Body: &Body{Hold: Hold{Name: args[0], Action: Cancel}}}
	switch h := r.findHold(cancel); {
	case h == nil:
		r.putHold(cancel, &holdRecord{ns: policySpace, settled: true, until: r.now})
	case bytes.Equal(h.digest[:], args[1]):
		r.settle(cancel)
	}
	c.Status = cancel.Status
	return Reply{}
}
