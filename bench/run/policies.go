package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"limitd/proc/nodes"

	"github.com/redis/go-redis/v9"
)

// roomyLimit admits every call of a run, and keeps its record until the run ends.
const roomyLimit = "1000/1h,burst=1000000"

func fourRules(name string) string {
	return fmt.Sprintf(`[policy.%s]
attributes = {ip = "ip"}
rule = [
	{name = "user", by = "user", limits = %[2]q},
	{name = "org", by = "org", limits = %[2]q},
	{name = "ip", by = "ip", limits = %[2]q},
	{name = "net", by = "ip.net", limits = %[2]q},
]
`, name, roomyLimit)
}

func setPolicies(document string) func(context.Context, *redis.Client) error {
	return func(ctx context.Context, c *redis.Client) error { return c.Do(ctx, "RL.POLICY", "SET", document).Err() }
}

// callers draws from commands that are encoded in advance, one for each of 100,000 users.
func callers(command func(user, org, ip, net string) []string) func([]byte, *rand.Rand) []byte {
	encoded := make([][]byte, workloadKeys)
	for i := range encoded {
		net := fmt.Sprintf("100.%d.%d.", 64+i>>16, i>>8&255)
		encoded[i] = appendCall(nil, command(fmt.Sprint("user=", i), fmt.Sprint("org=", i%1000), fmt.Sprint("ip=", net, i&255), "net="+net+"0/24")...)
	}
	return func(b []byte, rnd *rand.Rand) []byte { return append(b, encoded[rnd.IntN(len(encoded))]...) }
}

func checks() side {
	return side{
		prepare: setPolicies(fourRules("api")),
		next:    callers(func(user, org, ip, _ string) []string { return []string{"RL.CHECK", "api", user, org, ip} }),
	}
}

func policyCheck(ctx context.Context, e *env) (*result, error) {
	plain := side{next: callers(func(user, org, ip, net string) []string {
		return []string{"RL.TAKEALL", "4", user, roomyLimit, org, roomyLimit, ip, roomyLimit, net, roomyLimit}
	})}
	return e.pair(ctx, &result{name: "RL.CHECK of four limits / RL.TAKEALL", bound: 0.7, other: "RL.TAKEALL"}, checks(), plain)
}

func checkAgainstPrevious(ctx context.Context, e *env) (*result, error) {
	res := e.previousResult("RL.CHECK of four limits")
	if res.missing != "" {
		return res, nil
	}
	e.filled = false
	return res, e.onNewCluster(ctx, nodes.Config{Program: e.previous}, func(other *env, _ *nodes.Node) error {
		return e.alternateClusters(ctx, res, checks(), e, other)
	})
}

// policyScale gives every caller an override, and looks every address up in the list.
func policyScale(ctx context.Context, e *env) (*result, error) {
	var doc strings.Builder
	for i := range 999 {
		doc.WriteString(fourRules(fmt.Sprint("other-", i)))
	}
	doc.WriteString(fourRules("api") + "exempt = {ip = \"@partners\"}\n[lists]\npartners = [")
	for i := range 10_000 { // not adjacent, and on both sides of the callers
		fmt.Fprintf(&doc, `"%d.%d.%d.0/%d",`, 99+i%2*2, i>>8, i&255, 25+i%4)
	}
	overrides := func(document, action string) side {
		s := checks()
		s.prepare = func(ctx context.Context, c *redis.Client) error {
			if err := setPolicies(document)(ctx, c); err != nil {
				return err
			}
			return repeat(ctx, c, workloadKeys, func(i int) string { return fmt.Sprintf("RL.POLICY OVERRIDE api user user=%d %s", i, action) })
		}
		return s
	}
	res := &result{name: "RL.CHECK with 1,000 policies, 100,000 overrides and 10,000 ranges / one policy", bound: 0.834, other: "one policy"}
	return e.pair(ctx, res, overrides(doc.String()+"]", "LIMITS 2000/1h,burst=1000000 TTL 1h"), overrides(fourRules("api"), "DELETE"))
}

// reserves keeps so many holds live on one limit: each further one is cancelled at once.
// All have random expiries, so that they do not share an entry of the index.
func reserves(live int) side {
	const limit = "concurrent:1000000"
	ttl := func(n int) string { return strconv.Itoa(600_000+n%600_000) + "ms" }
	return side{
		prepare: func(ctx context.Context, c *redis.Client) error {
			return repeat(ctx, c, live, func(i int) string { return fmt.Sprintf("RL.RESERVE live-%d %s 1 k %s", i, ttl(rand.Int()), limit) })
		},
		next: func(b []byte, rnd *rand.Rand) []byte {
			name := strconv.FormatUint(rnd.Uint64(), 36)
			return appendCall(appendCall(b, "RL.RESERVE", name, ttl(rnd.Int()), "1", "k", limit), "RL.CANCEL", name)
		},
		replies: 2,
	}
}

func holdScale(ctx context.Context, e *env) (*result, error) {
	res := &result{name: "reserve and cancel with 10,000 live holds / 100", bound: 0.334, other: "100 holds"}
	return e.pair(ctx, res, reserves(10_000), reserves(100))
}

// idleEntryInterval is how often a leader without admissions appends an entry.
const idleEntryInterval = 5 * time.Second

func policyFlood(ctx context.Context, e *env) (*result, error) {
	const document = `policy.limit.rule = [{name = "r", limits = "log:1/1d"}]
policy.block.rule = [{name = "r", limits = "log:1/1ms", block = "1d"}]`
	leader, err := e.cluster.AwaitReady(ctx)
	if err != nil {
		return nil, err
	}
	committed := func() (int, error) {
		fields, err := leader.Info(ctx)
		if err != nil {
			return 0, err
		}
		return strconv.Atoi(fields["raft_commit_index"])
	}
	var before int
	var began time.Time
	names := []string{"limit", "block"}
	e.filled = false
	rate, err := side{
		prepare: func(ctx context.Context, c *redis.Client) (err error) {
			if err := errors.Join(setPolicies(document)(ctx, c), repeat(ctx, c, 2, func(i int) string { return "RL.CHECK " + names[i] })); err != nil {
				return err
			}
			began = time.Now()
			before, err = committed()
			return err
		},
		next:  func(b []byte, rnd *rand.Rand) []byte { return appendCall(b, "RL.CHECK", names[rnd.IntN(2)]) },
		valid: func(allowed int64) bool { return allowed == 0 },
	}.rate(ctx, e)
	if err != nil {
		return nil, err
	}
	after, err := committed()
	res := &result{name: "log entries during a flood of checks that a limit or a block denies", unit: "entries", digits: -1, bound: float64(time.Since(began)/idleEntryInterval + 1)}
	res.add(float64(after - before))
	res.note("%.0f denials/s; the bound is what an idle leader appends", rate)
	return res, err
}
