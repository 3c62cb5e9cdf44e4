package resp

import (
	"os"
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

// examplePolicy returns the lines of a script that apply a file of examples/policies.
func examplePolicy(t *testing.T, name string) string {
	text, err := os.ReadFile("../examples/policies/" + name + ".toml")
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll("\n"+string(text), "\n", "\n| ")
}

// These are scripts as in TestScripts. The line "scan" lets the leader look for due holds, with the
// cluster's clock standing still. limits.id_ttl is 60 s.
func TestOnExpiry(t *testing.T) {
	for name, script := range map[string]string{
		"the units stay held until the charge, which comes id_ttl after the expiry": `
RL.CHECK a COST 7 HOLD h 10s -> 1 10000 9993 *
@ 69999ms
scan
RL.USAGE a -> * used 0 held 7 *
RL.HOLDS LIST a r -> * name h * units 7 expires_in_ms 0]]
RL.RENEW h 1m -> 0
@ 1ms
scan
RL.USAGE a -> * used 7 held 0 *
RL.CHECK a PEEK -> 1 10000 9993 *
RL.COMMIT h COST 50 -> ERR unknown hold* ; RL.CANCEL h -> 0
@ 1h
scan
RL.CHECK a PEEK -> 1 10000 9993 *
RL.CHECK a HOLD h 10s -> 1 *`,
		"a late commit, a late cancellation and a refund come first": `
RL.CHECK a COST 7 HOLD c 10s -> 1 * ; RL.CHECK a COST 70 HOLD x 10s -> 1 * ; RL.CHECK a COST 700 HOLD r 10s -> 1 *
@ 60s
RL.COMMIT c COST 2 -> 1 ; RL.CANCEL x -> 1
RL.CHECK a COST 700 HOLD r 10s REFUND -> refunded 1 *
@ 1h
scan
RL.CHECK a PEEK -> 1 10000 9998 *`,
		"a renewal postpones it": `
RL.CHECK a COST 7 HOLD h 10s -> 1 *
RL.RENEW h 1m -> 1
@ 119s
scan
RL.USAGE a -> * used 0 held 7 *
@ 1s
scan
RL.USAGE a -> * used 7 held 0 *`,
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
		"it needs several pages": `
600x RL.CHECK a COST 10 HOLD h{i} 10s -> 1 *
@ 10s
RL.CHECK a COST 4001 -> 0 10000 4000 1000 * ; RL.CHECK a COST 4000 -> 1 *
@ 60s
scan
RL.USAGE a -> * used 10000 held 0 *`,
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
RL.USAGE a -> * used 20 held 7 *
@ 1s
scan
RL.USAGE a -> * used 27 held 0 *`,
		"an operator cancels an expired hold": `
RL.CHECK a COST 7 HOLD h 10s -> 1 *
@ 20s
RL.HOLDS CANCEL a r ID AAAAAAAAAABo -> 1
@ 1h
scan
RL.CHECK a PEEK -> 1 10000 10000 *`,
		"no units outlast a flush, a reset or a removed rule": `
RL.CHECK a COST 7 HOLD flushed 10s -> 1 *
FLUSHALL -> OK
RL.CHECK a COST 70 HOLD h 10s -> 1 10000 9930 *
@ 20s
RL.POLICY RESET a r -> *
| policy.a.rule = [{ name = "other", limits = "1/1s" }]
RL.POLICY LIST -> *
@ 1m
scan` + expiryPolicy + `RL.USAGE a -> * used 70 held 0 *`,
		"holds that expire share a limit with those that do not": `
RL.CHECK a COST 7 HOLD h 10s -> 1 *
| policy.a.rule = [{ name = "r", limits = "log:10000/1d", charge = "commit" }]
300x RL.CHECK a HOLD free{i} 1{i}ms -> 1 *
RL.USAGE a -> * used 0 held 307 *
@ 20s
RL.USAGE a -> * used 0 held 7 *
RL.CANCEL h -> 1
RL.CHECK a PEEK -> 1 10000 10000 *`,
		"permits are freed at the expiry, also a renewed one": `
| policy.a = { on_expiry = "charge", rule = [{ name = "r", limits = ["log:3/1d", "concurrent:1"], charge = "commit" }] }
RL.CHECK a HOLD h 10s -> 1 *
RL.RENEW h 20s -> 1
@ 15s
RL.CHECK a HOLD next 10m -> 0 1 0 1000 *
@ 5s
RL.CHECK a HOLD next 10m -> 1 *
@ 60s
scan
RL.CHECK a HOLD third 10s -> 0 1 0 1000 *`,
		"an attempt stays open until its gap begins": `
| policy.a = { on_expiry = "charge", rule = [{ name = "r", gaps = ["1h"], charge = "failure" }] }
RL.CHECK a HOLD h 10s -> 1 *
RL.CHECK a HOLD next 10s -> 0 0 0 1000 *
@ 69s
RL.CHECK a HOLD next 10s -> 0 0 0 1000 *
@ 1s
scan
RL.CHECK a HOLD next 10s -> 0 0 0 3600000 *
@ 1h
RL.CHECK a HOLD next 10s -> 1 *`,
		"the example login policy admits five guesses": examplePolicy(t, "01-login") + `
5x RL.CHECK login user=ann ip=192.0.2.1 HOLD h{i} 30s -> 1 *` + strings.Repeat(`
@ 31s
scan
RL.CHECK login user=ann ip=192.0.2.1 HOLD more 30s -> 0 *`, 5),
		"the example budget admits $100": examplePolicy(t, "10-llm") + `
10x RL.CHECK llm tenant=t tokens=1 cents=1000 HOLD h{i} 30s -> 1 *` + strings.Repeat(`
@ 31s
scan
RL.CHECK llm tenant=t tokens=1 cents=1 HOLD more 30s -> 0 *`, 5),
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
