package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"limitd/bench/load"
	"limitd/internal/api/envoyconf"
	"limitd/proc"
	"limitd/proc/nodes"
)

// withListener runs measure on three more nodes that have the limits of ratelimitConfig and
// the listener of a flag, and more flags. The leader's address comes first.
func (e *env) withListener(ctx context.Context, flag string, more []string, measure func(addrs []string, procs []*proc.Process, leader *nodes.Node) error) (err error) {
	addrs, noPorts := proc.FreeAddrs(3)
	dir, noDir := os.MkdirTemp(e.dir, "gateway")
	domains, unread := envoyconf.Read(fmt.Appendf(nil, ratelimitConfig, accuracyLimit))
	document, _, err := envoyconf.Convert(domains)
	if err := errors.Join(noPorts, noDir, unread, err); err != nil {
		return err
	}
	index := map[string]int{"n1": 0, "n2": 1, "n3": 2}
	c, err := nodes.New(nodes.Config{Dir: dir, Program: e.cluster.Program, Args: func(n *nodes.Node) []string { return append([]string{flag, addrs[index[n.ID]]}, more...) }})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	leader, err := c.Start(ctx)
	if err != nil {
		return err
	}
	err = proc.Await(ctx, "the policies are refused", readyPatience, func(ctx context.Context) error {
		return leader.Client.Do(ctx, "RL.POLICY", "SET", document).Err()
	})
	if err != nil {
		return err
	}
	addrs[0], addrs[index[leader.ID]] = addrs[index[leader.ID]], addrs[0]
	return measure(addrs, c.Procs(), leader)
}

// pairs measures both sides in turn, with the CPU time of their servers.
func (e *env) pairs(res *result, procs [2][]*proc.Process, run func(side int) (float64, error)) error {
	for range e.rounds {
		var rate, cost [2]float64
		for side := range 2 {
			cpu, err := cpuOf(procs[side], func() (err error) {
				rate[side], err = run(side)
				return err
			})
			if err != nil {
				return err
			}
			cost[side] = e.perCall(cpu, rate[side])
		}
		res.add(rate[:]...)
		res.note("server CPU time per call: about %.0f and %.0f µs", cost[0], cost[1])
	}
	return nil
}

// envoyAPI sends the same gRPC admissions to the first n nodes and to envoyproxy/ratelimit.
func envoyAPI(where string, n int) func(context.Context, *env) (*result, error) {
	return func(ctx context.Context, e *env) (res *result, err error) {
		res = &result{name: "Envoy's API " + where + ", 500 callers, all admitted / envoyproxy/ratelimit", unit: "calls/s", bound: 1.3, ratio: true, other: "ratelimit"}
		theirs, err := e.startPeer(ctx, startRatelimit(false))
		if err != nil {
			return res.lacks(err)
		}
		defer func() { err = errors.Join(err, theirs.stop()) }()
		return res, e.withListener(ctx, "--grpc-listen", nil, func(addrs []string, procs []*proc.Process, _ *nodes.Node) error {
			c, sides := comparison{name: res.name}, [2]*peer{{kind: "ratelimit", addrs: addrs[:n]}, theirs}
			theirs.clients = []asking{{peerClients, peerClients}, {peerClients, 48}, {peerClients, 6}}
			l, err := c.prepare(ctx, e, theirs)
			if err != nil {
				return err
			}
			res.note("%s; both sides get the %d connections that suit it best", theirs.about, l.conns)
			return e.pairs(res, [2][]*proc.Process{procs, theirs.procs}, func(side int) (float64, error) {
				counts, err := e.drivePeer(ctx, sides[side], l)
				if err != nil {
					return 0, err
				}
				return counts.Rate, c.check(counts)
			})
		})
	}
}

// httpDenied sends the same requests to the leader and to an empty handler. body has a %d
// for the caller's number, and must be admitted once.
func httpDenied(path, body string) func(context.Context, *env) (*result, error) {
	return func(ctx context.Context, e *env) (res *result, err error) {
		res = &result{name: "POST " + path + ", 500 connections, all denied / an empty net/http handler", unit: "calls/s", bound: 0.6, ratio: true, other: "empty"}
		program, notBuilt := e.tool(ctx, "emptyhttp", ".", "./emptyhttp")
		listen, err := proc.FreeAddrs(1)
		if err := errors.Join(notBuilt, err); err != nil {
			return nil, err
		}
		empty, err := proc.Start("emptyhttp", filepath.Join(e.dir, "emptyhttp.log"), nil, program, "-listen", listen[0])
		if err != nil {
			return nil, err
		}
		defer empty.Kill()
		return res, e.withListener(ctx, "--http-listen", nil, func(addrs []string, procs []*proc.Process, _ *nodes.Node) error {
			return e.pairs(res, [2][]*proc.Process{procs, {empty}}, func(side int) (float64, error) {
				return e.driveHTTP([]string{addrs[0], listen[0]}[side], path, body, []string{"429", "200"}[side])
			})
		})
	}
}

// driveHTTP returns the calls per second of a closed loop. It does not use net/http's client,
// whose CPU time would hide the difference between the servers.
func (e *env) driveHTTP(addr, path, body, want string) (float64, error) {
	span := e.plan(load.Plan{})
	from := time.Now().Add(span.Warmup)
	var calls atomic.Int64
	var callers errgroup.Group
	for i := range peerClients {
		body := fmt.Sprintf(body, i)
		request := fmt.Appendf(nil, "POST %s HTTP/1.1\r\nHost: %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", path, addr, len(body), body)
		callers.Go(func() error {
			conn, err := net.DialTimeout("tcp", addr, loadPatience)
			if err != nil {
				return err
			}
			defer conn.Close()
			conn.SetDeadline(from.Add(loadPatience))
			for in, first := bufio.NewReader(conn), true; ; first = false {
				if _, err := conn.Write(request); err != nil {
					return err
				}
				if status, err := readResponse(in); err != nil || string(status[:]) != want && !first {
					return fmt.Errorf("%s: status %s, error %v", path, status, err)
				}
				if since := time.Since(from); since > span.Time {
					return nil
				} else if since > 0 {
					calls.Add(1)
				}
			}
		})
	}
	err := callers.Wait()
	return float64(calls.Load()) / span.Time.Seconds(), err
}

// readResponse skips one response that has a Content-Length.
func readResponse(in *bufio.Reader) (status [3]byte, err error) {
	for length := -1; ; {
		line, err := in.ReadSlice('\n')
		if err != nil {
			return status, err
		}
		if rest, ok := bytes.CutPrefix(line, []byte("HTTP/1.1 ")); ok {
			copy(status[:], rest)
		} else if rest, ok := bytes.CutPrefix(line, []byte("Content-Length: ")); ok {
			length, _ = strconv.Atoi(string(bytes.TrimSpace(rest)))
		} else if len(line) == 2 {
			_, err = in.Discard(length)
			return status, err
		}
	}
}
