//go:build failover

package failover

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/timing"
)

// impatientRate is the calls a second of each client with a short timeout.
const impatientRate = 40

// keyedCall is a call with times in Unix milliseconds.
type keyedCall struct {
	call
	Key string
}

// startImpatient starts a client on a proxy of its own. retries is on or off.
func (r *rig) startImpatient(client, retries string) (stop func() []keyedCall) {
	options := r.startProxy(time.Second).Options()
	_, port, _ := strings.Cut(options.Addr, ":")
	prefix := port + ":"
	if client == "go-redis" {
		settings := &redis.Options{Addr: options.Addr, Password: "pw", Dialer: r.lan.Dial, ReadTimeout: 100 * time.Millisecond}
		if retries == "off" {
			settings.MaxRetries = -1
		}
		return r.callFromGo(redis.NewClient(settings), prefix)
	}
	program, script := "node22", "impatient.ts"
	if client == "redis-py" {
		program, script = "python3-frameworks", "impatient.py"
	}
	script, err := filepath.Abs(script)
	must(r.t, err)
	p := r.lan.Hub.Start(nil, testenv.Program(r.t, program), script, port, retries, fmt.Sprint(impatientRate), prefix)
	p.AwaitLog(`""}`)
	return func() (calls []keyedCall) {
		p.Terminate()
		for line := range strings.Lines(p.Out.String()) {
			var c keyedCall
			if strings.HasPrefix(line, "{") {
				must(r.t, json.Unmarshal([]byte(line), &c))
				calls = append(calls, c)
			}
		}
		return calls
	}
}

func unixMillis() float64 { return float64(time.Now().UnixMicro()) / 1000 }

func throttle(key string, cost int) []any { return []any{"CL.THROTTLE", key, 99, 1, 3600, cost} }

func (r *rig) callFromGo(client *redis.Client, prefix string) (stop func() []keyedCall) {
	var (
		running sync.WaitGroup
		mu      sync.Mutex
		calls   []keyedCall
	)
	calling, cancel := context.WithCancel(r.t.Context())
	running.Go(func() {
		for n := 0; calling.Err() == nil; n++ {
			running.Go(func() {
				c := keyedCall{call{Due: unixMillis()}, fmt.Sprint(prefix, n)}
				if err := client.Do(r.t.Context(), throttle(c.Key, 1)...).Err(); err != nil {
					c.Error = err.Error()
				}
				c.Ended = unixMillis()
				mu.Lock()
				defer mu.Unlock()
				calls = append(calls, c)
			})
			time.Sleep(time.Second / impatientRate)
		}
	})
	return func() []keyedCall {
		cancel()
		running.Wait()
		client.Close()
		return calls
	}
}

// period is the time of a fault, in Unix milliseconds. It has struck by struck.
type period struct {
	fault              string
	from, struck, till float64
}

var leaderFaults = []string{"restart", "kill", "hang"}

// failLeader returns when the cluster is whole again.
func (r *rig) failLeader(fault string) period {
	leader, followers := r.roles()
	time.Sleep(500*time.Millisecond + rand.N(100*time.Millisecond))
	p := period{fault: fault, from: unixMillis() - 100}
	switch fault {
	case "restart":
		leader.Terminate()
	case "kill":
		leader.Kill()
	case "hang":
		must(r.t, leader.Cmd.Process.Signal(syscall.SIGSTOP))
	}
	p.struck = unixMillis()
	time.Sleep(time.Second)
	r.await("a new leader", func() bool { return slices.ContainsFunc(followers, r.isPrimary) })
	if fault == "hang" { // it wakes, and finds the abandoned calls in its sockets
		must(r.t, leader.Cmd.Process.Signal(syscall.SIGCONT))
	} else {
		leader.Process = leader.start()
	}
	r.roles()
	p.till = unixMillis()
	return p
}

// Each round has a new cluster, because repeated hangs make the nodes wait longer for a silent leader.
func TestImpatientClients(t *testing.T) {
	framework.NeedNodeJS(t, "bench/failover")
	for _, su := range []setup{{name: "Last release", previous: true}, {name: "Default"}} {
		sums := map[string]harm{}
		for range min(*rounds, 5) {
			t.Run(su.name, func(t *testing.T) { startRig(t, su).runImpatient(sums) })
		}
		for _, row := range slices.Sorted(maps.Keys(sums)) {
			t.Logf("%s, %s: %+v", su.name, row, sums[row])
		}
	}
}

// harm is what faults have cost a client.
type harm struct{ calls, errors, extraCharges int }

func (r *rig) runImpatient(sums map[string]harm) {
	stops := map[string]func() []keyedCall{}
	for _, client := range []string{"redis-py", "ioredis", "go-redis"} {
		for _, retries := range []string{"on", "off"} {
			stops[client+", retries "+retries] = r.startImpatient(client, retries)
		}
	}
	var periods []period
	for _, fault := range leaderFaults {
		periods = append(periods, r.failLeader(fault))
	}
	auditor := r.startProxy(10 * time.Second)
	for client, stop := range stops {
		for _, c := range stop() {
			reply, err := auditor.Do(r.t.Context(), throttle(c.Key, 0)...).Int64Slice()
			must(r.t, err)
			c.Count = int(reply[1] - reply[2])
			if c.outcome() == forgotten || (c.Count > 1 && strings.HasSuffix(client, "off")) {
				r.t.Errorf("%s: miscounted: %+v", client, c)
			}
			i := slices.IndexFunc(periods, func(p period) bool { return p.from <= c.Due && c.Due < p.till })
			if i < 0 {
				continue
			}
			p := periods[i]
			if p.fault == "hang" && c.Due > p.struck && c.Count > 1 && !r.previous {
				r.t.Errorf("%s: a call from %.0f to %.0f ms after the hang is charged %d times", client, c.Due-p.struck, c.Ended-p.struck, c.Count)
			}
			if p.fault != "hang" && (c.Error != "" || c.Count > 1) {
				span := timing.Span{Began: time.UnixMilli(int64(c.Due)), Took: time.Duration(c.Ended-c.Due) * time.Millisecond}
				r.t.Logf("%s: a call %.0f ms into the %s was late; the machine stalled for %v", client, c.Due-p.from, p.fault, timing.Machine().Longest(span))
			}
			sum := sums[p.fault+", "+client]
			sum.calls++
			sum.extraCharges += max(0, c.Count-1)
			if c.Error != "" {
				sum.errors++
			}
			sums[p.fault+", "+client] = sum
		}
	}
}
