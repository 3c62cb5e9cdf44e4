package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"limitd/bench/load"
	"limitd/proc/nodes"
)

// neighbour is a flood of expensive calls. Each connection repeats one pipeline.
type neighbour struct {
	name            string
	conns, pipeline int
	command         []string
	keys            int     // stored beforehand
	bound           float64 // on the ratio
	walks           bool    // the command takes the cursor of its last reply
}

var (
	scriptFlood = neighbour{name: "slow scripts", conns: 1, pipeline: 150, bound: 10,
		command: []string{"EVAL", "local a=string.rep('x',100000) local n=0 for i=1,150 do if a<a then n=n+1 end end return n", "0"}}
	keysFlood = neighbour{name: "KEYS", conns: 60, pipeline: 1, command: []string{"KEYS", "*"}, keys: 90_000, bound: 10}
	keySearch = neighbour{name: "a search of keys", command: []string{"RL.KEYS", "*:4242?"}, keys: 1_000_000, bound: 2, walks: true}
)

// measure compares the p99 of a light caller beside the flood with its normal one. Any error
// of the light caller fails the row.
func (n neighbour) measure(ctx context.Context, e *env) (res *result, err error) {
	// A flush would keep the overrides of earlier rows, and KEYS is refused above 100,000 records.
	err = e.onNewCluster(ctx, e.cluster.Config, func(other *env, leader *nodes.Node) error {
		other.rounds = e.rounds
		res, err = n.measureAt(ctx, other, leader)
		return err
	})
	return res, err
}

func (n neighbour) measureAt(ctx context.Context, e *env, leader *nodes.Node) (*result, error) {
	if err := repeat(ctx, leader.Client, n.keys, func(i int) string { return fmt.Sprintf("SET key:%d 1", i) }); err != nil {
		return nil, err
	}
	res := &result{name: "p99 beside " + n.name, unit: "µs", ratio: true, less: true, bound: n.bound, other: "normal"}
	for range e.rounds {
		normal, err := e.lightCaller(ctx, leader)
		if err != nil {
			return nil, err
		}
		stop := n.start(ctx, leader)
		beside, err := e.lightCaller(ctx, leader)
		answered := stop()
		if err != nil {
			return nil, err
		}
		if answered == 0 {
			return nil, errors.New("no call of the flood succeeded")
		}
		res.add(micro(beside.Quantile(0.99)), micro(normal.Quantile(0.99)))
		res.note("median %v (normal %v); longest %v; %d calls of the flood succeeded", beside.Quantile(0.5), normal.Quantile(0.5), beside.Quantile(1), answered)
	}
	return res, nil
}

// lightCaller makes 200 admissions a second. Latency counts from when each was due.
func (e *env) lightCaller(ctx context.Context, at *nodes.Node) (*load.Result, error) {
	next := command{before: []string{"CL.THROTTLE"}, after: words(withRoom), keys: 100, name: roomyKey}.next()
	return drive(ctx, e.plan(load.Plan{Addrs: []string{at.Addr}, Conns: 10, Rate: 200, Next: next}), true)
}

// start begins the flood. stop ends it, and returns how many of its calls succeeded.
func (n neighbour) start(ctx context.Context, at *nodes.Node) (stop func() int64) {
	ctx, cancel := context.WithCancel(ctx)
	run := n.flood
	if n.walks {
		run = n.walk
	}
	answered := make(chan int64, 1)
	go func() { answered <- run(ctx, at) }()
	return func() int64 {
		cancel()
		return <-answered
	}
}

// flood uses the load generator, which skips the replies. To decode those of KEYS would delay the light caller.
func (n neighbour) flood(ctx context.Context, at *nodes.Node) (answered int64) {
	request := fmt.Appendf(nil, "*%d\r\n", len(n.command))
	for _, word := range n.command {
		request = bulk(request, word)
	}
	next := func(b []byte, _ *rand.Rand) []byte { return append(b, request...) }
	r, _ := load.Run(ctx, load.Plan{Addrs: []string{at.Addr}, Conns: n.conns, Pipeline: n.pipeline, Time: time.Hour, Next: next})
	if r == nil { // it could not connect
		return 0
	}
	return r.Allowed + r.Denied
}

// walk repeats RL.KEYS on one connection. After an error, the search begins again.
func (n neighbour) walk(ctx context.Context, at *nodes.Node) (answered int64) {
	for cursor := uint64(0); ctx.Err() == nil; {
		var step struct{ Cursor uint64 }
		text, err := at.Client.Do(ctx, append(anys(n.command), "CURSOR", cursor)...).Text()
		if err == nil && json.Unmarshal([]byte(text), &step) == nil {
			answered++
		}
		cursor = step.Cursor
	}
	return answered
}
