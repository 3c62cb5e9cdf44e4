package main

import (
	"context"
	"fmt"
	"math/rand/v2"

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
	return e.pair(ctx, &result{name: "RL.CHECK of four limits", bound: 0.7, other: "RL.TAKEALL"}, checks(), plain)
}

func checkAgainstPrevious(ctx context.Context, e *env) (*result, error) {
	res := e.previousResult("RL.CHECK, pipelined")
	if res.missing != "" {
		return res, nil
	}
	e.filled = false
	return res, e.onNewCluster(ctx, nodes.Config{Program: e.previous}, func(other *env, _ *nodes.Node) error {
		return e.alternateClusters(ctx, res, checks(), e, other)
	})
}

// alternateClusters adds to res the rates of one load on two clusters.
func (e *env) alternateClusters(ctx context.Context, res *result, s side, ours, theirs *env) error {
	for range e.rounds {
		a, err := s.rate(ctx, ours)
		if err != nil {
			return err
		}
		b, err := s.rate(ctx, theirs)
		if err != nil {
			return err
		}
		res.add(a, b)
	}
	return nil
}
