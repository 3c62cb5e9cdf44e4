package client

import (
	"testing"
	"time"
)

func TestBansApplyInAnOutageAlthoughThereIsAFallback(t *testing.T) {
	r, ctx := newRig(t, Options{}), t.Context()
	must(r.do(ctx, false, "RL.POLICY", "SET", `policy.p = {on_error = "open", rule = [{name = "r", by = "user", limits = "3/1h"}]}`))
	must(r.do(ctx, false, "RL.BAN", "ADD", "p", "user=ann"))
	c := must(New(Options{Addrs: r.opts.Addrs, Timeout: time.Minute, FallbackTimeout: time.Minute}))
	defer c.Close()

	// This is the state after other calls have got -CLUSTERDOWN for an hour.
	r.cluster.Down.Store(true)
	defer r.cluster.Down.Store(false)
	c.outage.Store(new(outage))
	c.outage.Load().lasted.Store(int64(time.Hour))
	c.nodes[0].responds.Store(true)

	if d := must(c.Take(ctx, Request{Policy: "p", Attrs: Attrs{"user": "ann"}, Fallback: AdmitAll})); d.Allowed {
		t.Errorf("a banned caller got %+v", d)
	}
}
