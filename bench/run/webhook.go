package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"sync/atomic"

	"limitd/bench/load"
	"limitd/proc/nodes"
)

// hangingWebhook alternates one load between a cluster whose receiver never answers and a
// cluster without a webhook.
func hangingWebhook(ctx context.Context, e *env) (*result, error) {
	var requests atomic.Int64
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		io.Copy(io.Discard, r.Body) // only then does the server notice that the node hangs up
		<-r.Context().Done()
	}))
	defer receiver.Close()
	defer receiver.CloseClientConnections()
	if err := os.Setenv("BENCH_WEBHOOK_SECRET", "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"); err != nil {
		return nil, err
	}
	hook := fmt.Sprintf("[[webhook]]\nname = 'hanging'\nurl = %q\nsecret_env = 'BENCH_WEBHOOK_SECRET'\n\n", receiver.URL)
	configs := []nodes.Config{{Program: e.cluster.Program, Settings: hook}, {Program: e.cluster.Program}}

	res := &result{name: "p99 of checks with a webhook whose receiver hangs / without a webhook", unit: "µs", ratio: true, less: true, bound: 1.2, other: "without"}
	return res, e.withClusters(ctx, configs, func(clusters []*nodes.Cluster) error {
		for range e.rounds {
			with, errWith := e.raiseEvents(ctx, clusters[0])
			without, errWithout := e.raiseEvents(ctx, clusters[1])
			if err := errors.Join(errWith, errWithout); err != nil {
				return err
			}
			res.add(micro(with.Quantile(0.99)), micro(without.Quantile(0.99)))
			res.note("median %v (without %v)", with.Quantile(0.5), without.Quantile(0.5))
		}
		if requests.Load() == 0 {
			return errors.New("the receiver got no request")
		}
		return nil
	})
}

// raiseEvents makes 1,000 admissions a second, each of which uses up a new caller's quota.
func (e *env) raiseEvents(ctx context.Context, c *nodes.Cluster) (*load.Result, error) {
	leader, err := c.AwaitReady(ctx)
	if err == nil {
		err = setPolicies(`policy.api.rule = [{name = "quota", by = "user", limits = "fixed:1/month", notify = [100]}]`)(ctx, leader.Client)
	}
	if err != nil {
		return nil, err
	}
	next := func(b []byte, _ *rand.Rand) []byte {
		return appendCall(b, "RL.CHECK", "api", fmt.Sprint("user=", rand.Uint64())) // the load's own seed repeats in every round
	}
	return drive(ctx, e.plan(load.Plan{Addrs: []string{leader.Addr}, Conns: 10, Rate: 1000, Next: next, Admits: func(n int64) bool { return n == 1 }}), true)
}
