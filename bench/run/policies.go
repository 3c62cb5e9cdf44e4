package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/redis/go-redis/v9"

	"limitd/bench/load"
	"limitd/proc"
	"limitd/proc/nodes"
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

// checks are pipelined calls on the four limits of a policy.
type checks struct {
	defaultNodes
	takeAll bool // the calls name the limits themselves
}

func (checks) String() string { return "RL.CHECK of four limits, pipelined" }

func (s checks) route(ctx context.Context, e *env, c *nodes.Cluster) (route, error) {
	leader, err := c.AwaitReady(ctx)
	if err != nil {
		return nil, err
	}
	next := callers(func(user, org, ip, net string) []string {
		if s.takeAll {
			return []string{"RL.TAKEALL", "4", user, roomyLimit, org, roomyLimit, ip, roomyLimit, net, roomyLimit}
		}
		return []string{"RL.CHECK", "api", user, org, ip}
	})
	p := e.short(load.Plan{Addrs: []string{leader.Addr}, Conns: 50, Pipeline: 16, Next: next, Admits: func(n int64) bool { return n == 1 }})
	return func(ctx context.Context) (sample, error) {
		return measureLoad([]*proc.Process{leader.Proc}, c.Procs(), func() (*load.Result, error) { return drive(ctx, p, true) })
	}, setPolicies(fourRules("api"))(ctx, leader.Client)
}

func policyCheck(ctx context.Context, e *env) (*result, error) {
	res := &result{name: "RL.CHECK of four limits", unit: "calls/s", ratio: true, bound: 0.7, other: "RL.TAKEALL"}
	return res, e.withClusters(ctx, []nodes.Config{{Program: e.cluster.Program}}, func(c []*nodes.Cluster) error {
		policy, errPolicy := checks{}.route(ctx, e, c[0])
		plain, errPlain := checks{takeAll: true}.route(ctx, e, c[0])
		if err := errors.Join(errPolicy, errPlain); err != nil {
			return err
		}
		return e.compare(ctx, res, byRate, policy, plain)
	})
}
