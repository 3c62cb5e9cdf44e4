package resp

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const expiryPolicy = `
| [policy.a]
| on_expiry = "charge"
| refunds = true
| rule = [{ name = "r", limits = "log:10000/1d", charge = "commit" }]
`

// These are scripts as in TestScripts. The line "scan" lets the leader look for due holds, with the
// cluster's clock standing still. limits.id_ttl is 60 s.
func TestOnExpiry(t *testing.T) {
	for name, script := range map[string]string{
		"expiry frees the units, and the charge comes id_ttl later": `
RL.CHECK a COST 7 HOLD h 10s -> 1 10000 9993 *
@ 69999ms
scan
RL.CHECK a PEEK -> 1 10000 10000 *
@ 1ms
scan
RL.CHECK a PEEK -> 1 10000 9993 *
RL.COMMIT h COST 50 -> ERR unknown hold* ; RL.CANCEL h -> 0
@ 1h
scan
RL.CHECK a PEEK -> 1 10000 9993 *
RL.CHECK a HOLD h 10s -> 1 *`,
		"a late commit, a late cancellation and a refund come first": `
RL.CHECK a COST 7 HOLD c 10s -> 1 * ; RL.CHECK a COST 70 HOLD x 10s -> 1 * ; RL.CHECK a COST 700 HOLD r 10s -> 1 *
@ 60s
RL.COMMIT c COST 2 -> 1 ; RL.CANCEL x -> 0
RL.CHECK a COST 700 HOLD r 10s REFUND -> refunded 1 *
@ 1h
scan
RL.CHECK a PEEK -> 1 10000 9998 *`,
		"a renewal postpones it": `
RL.CHECK a COST 7 HOLD h 10s -> 1 *
RL.RENEW h 1m -> 1
@ 119s
scan
RL.CHECK a PEEK -> 1 10000 10000 *
@ 1s
scan
RL.CHECK a PEEK -> 1 10000 9993 *`,
		"the charge can be refunded by its ID": `
RL.CHECK a COST 7 ID i IDTTL 1h HOLD h 10s -> 1 *
@ 70s
scan
RL.CHECK a COST 7 ID i IDTTL 1h HOLD h 10s REFUND -> refunded 1 units 7 *
RL.CHECK a PEEK -> 1 10000 10000 *`,
		"a retry is a new attempt, with a hold of its own": `
RL.CHECK a COST 7 ID i IDTTL 1h HOLD h 10s -> 1 *
@ 70s
scan
RL.CHECK a COST 7 ID i IDTTL 1h HOLD h 10s -> 1 10000 9986 *
RL.COMMIT h COST 50 -> 1
RL.CHECK a PEEK -> 1 10000 9943 *`,
		"a retry cannot add to a total that has had its ID": `
| policy.a = { on_expiry = "charge", rule = [{ name = "r", limits = "fixed:100/month", charge = "commit", keep = "9d" }] }
RL.CHECK a COST 7 ID i IDTTL 1h HOLD h 10s -> 1 *
@ 70s
scan
RL.CHECK a COST 7 ID i IDTTL 1h HOLD h 10s -> ERR this ID may have been billed*
RL.USAGE a -> * used 7 held 0 *`,
		"it passes the limit, and needs several pages": `
600x RL.CHECK a COST 10 HOLD h{i} 10s -> 1 *
@ 10s
RL.CHECK a COST 5000 -> 1 *
@ 60s
scan
RL.USAGE a -> * used 11000 held 0 *`,
		"the hold outlasts its policy's setting": `
RL.CHECK a COST 7 HOLD h 10s -> 1 *
| policy.a.rule = [{ name = "r", limits = "log:10000/1d", charge = "commit" }]
RL.CHECK a COST 70 HOLD free 10s -> 1 *
@ 20s
scan
@ 50s
scan
RL.CHECK a PEEK -> 1 10000 9993 *`,
		"a new leader waits for queued settlements": `
RL.CHECK a COST 7 HOLD h 10s -> 1 * ; RL.CHECK a COST 70 HOLD queued 10s -> 1 *
down
@ 1h
scan
up
scan
@ 9s
scan
RL.COMMIT queued COST 20 -> 1
RL.CHECK a PEEK -> 1 10000 9980 *
@ 1s
scan
RL.CHECK a PEEK -> 1 10000 9973 *`,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScripted(t, false)
				for part := range strings.SplitSeq("\nscan"+expiryPolicy+"RL.POLICY LIST -> *"+script, "\nscan") {
					s.run(part)
					time.Sleep(2 * time.Second)
					synctest.Wait()
				}
			})
		})
	}
}
