//go:build sdk

package sdk

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	sdk "limitd/client"
	"limitd/e2e/framework"
	"limitd/e2e/framework/sdktest"
)

const regionalPolicies = `
policy.edge = {regional = "25%", rule = [{name = "quota", by = "user", limits = "fixed:1000/month"}]}
policy.central.rule = [{name = "quota", by = "user", limits = "fixed:1000/month"}]`

// regionalCaller checks the policy edge for each user, one gap after the other, without waiting
// for the answers. It returns how many were admitted.
type regionalCaller func(t *testing.T, addr string, gap time.Duration, users []string) int

// One call in 20 spends credits, which only the leader can do. It must not take the others with it.
func TestSDKRegionalCallsStayLocal(t *testing.T) {
	const calls, local = 400, 380
	source, _ := filepath.Abs("../../sdk/python/src")
	app := nodeApp(t)
	sdktest.WriteFile(t, app, "regional.mjs", framework.ReadText(t, "node/regional.mjs"))
	far := startRegion(t)
	for name, call := range map[string]regionalCaller{
		"go":     goRegionalCaller,
		"node":   regionalProgram(app, "node", "regional.mjs"),
		"python": regionalProgram("python", "env", "PYTHONPATH="+source, "python3-sdk", "-B", "regional.py"),
	} {
		for _, gap := range []time.Duration{2 * time.Millisecond, 0} {
			t.Run(fmt.Sprint(name, "-", gap), func(t *testing.T) {
				users := make([]string, calls)
				for i := range users {
					users[i] = fmt.Sprint(name, i)
					if i%20 == 0 {
						users[i] = "credited"
					}
				}
				before, began := framework.InfoInt(t, far.Client.InfoFields(), "regional_admitted"), time.Now()
				if admitted := call(t, far.Addr, gap, users); admitted != calls {
					t.Fatalf("%d of %d calls were admitted", admitted, calls)
				}
				stayed := framework.InfoInt(t, far.Client.InfoFields(), "regional_admitted") - before
				t.Logf("%d of %d stayed local", stayed, local)
				if stayed > local {
					t.Fatal("the calls with credits did not need the leader")
				}
				// A stalled node forwards everything, and a stalled SDK stops waiting for a free connection.
				if 10*stayed < 9*local {
					framework.FailUnlessStalled(t, began, "fewer than 0.9 of the calls stayed local")
				}
			})
		}
	}

	t.Run("go-forwarded", func(t *testing.T) {
		checkPipelined(t, func() time.Duration {
			limits, began := regionalClient(t, far.Addr), time.Now()
			var running sync.WaitGroup
			for i := range 2000 {
				running.Go(func() { goCheck(t, limits, "central", strconv.Itoa(i)) })
			}
			running.Wait()
			return time.Since(began)
		})
	})
	t.Run("node-forwarded", func(t *testing.T) {
		sdktest.WriteFile(t, app, "forwarded.mjs", `import { Limitd } from "limitd";
			const limitd = new Limitd({ addrs: [process.argv[2]], timeoutMs: 30000, attemptTimeoutMs: 15000 });
			await limitd.check("central", { user: "first" });
			const began = Date.now();
			await Promise.all(Array.from({ length: 2000 }, (_, i) => limitd.check("central", { user: String(i) })));
			console.log(Date.now() - began + "ms");`)
		checkPipelined(t, func() time.Duration {
			took, err := time.ParseDuration(strings.TrimSpace(framework.MustRun(t, app, "node", "forwarded.mjs", far.Addr)))
			if err != nil {
				t.Fatal(err)
			}
			return took
		})
	})
}

// The connections that keep checks apart must not use up those that a node allows.
func TestSDKRegionalConnectionsAreGivenBack(t *testing.T) {
	t.Parallel()
	app := nodeApp(t)
	far := startRegion(t, "--config", framework.TempFile(t, "c.toml", "resp.max_clients_per_ip = 20"))
	sdktest.WriteFile(t, app, "lanes.mjs", framework.ReadText(t, "node/lanes.mjs"))
	framework.MustRun(t, app, "node", "lanes.mjs", far.Addr)
}

const regionDistance = 150 * time.Millisecond

// checkPipelined times 2000 checks that all need the leader. One at a time on 64 connections, they would take 32 round trips.
func checkPipelined(t *testing.T, burst func() time.Duration) {
	took := burst()
	t.Logf("2000 forwarded calls took %v", took)
	framework.CheckLatency(t, "2000 forwarded calls", 31*regionDistance, took, time.Now().Add(-took))
}

// startRegion returns a non-voter that admits locally and knows of the user with credits.
func startRegion(t *testing.T, flags ...string) *framework.Node {
	c := framework.StartPatientCluster(t, 1)
	leader := c.Leader()
	far := c.NewJoiner("far", leader, append(flags, "--non-voter", "--simulate-distance", regionDistance.String())...)
	c.StartBuild(framework.Binary, far)
	c.AwaitReady(far)
	framework.Eventually(t, time.Minute, "the policies are applied", func() bool {
		return leader.Client.Do(t.Context(), "RL.POLICY", "SET", regionalPolicies).Err() == nil
	})
	if err := far.Client.Do(t.Context(), "RL.CREDIT", "ADD", "edge", "quota", "user=credited", "UNITS", 1000, "ID", "grant").Err(); err != nil {
		t.Fatal(err)
	}
	framework.Eventually(t, time.Minute, "a regional admission", func() bool {
		far.Client.Do(t.Context(), "RL.CHECK", "edge", "user=first")
		return far.Client.InfoFields()["regional_admitted"] != "0"
	})
	return far
}

func regionalProgram(dir, program string, args ...string) regionalCaller {
	return func(t *testing.T, addr string, gap time.Duration, users []string) int {
		out := framework.MustRun(t, dir, program, slices.Concat(args, []string{addr, fmt.Sprint(gap.Milliseconds())}, users)...)
		admitted, _ := strconv.Atoi(strings.TrimSpace(out))
		return admitted
	}
}

func goRegionalCaller(t *testing.T, addr string, gap time.Duration, users []string) int {
	limits := regionalClient(t, addr)
	var admitted atomic.Int64
	var running sync.WaitGroup
	for i, user := range users {
		running.Go(func() {
			time.Sleep(time.Duration(i) * gap)
			if goCheck(t, limits, "edge", user) {
				admitted.Add(1)
			}
		})
	}
	running.Wait()
	return int(admitted.Load())
}

func regionalClient(t *testing.T, addr string) *sdk.Client {
	limits, err := sdk.New(sdk.Options{Addrs: []string{addr}, Timeout: 30 * time.Second, AttemptTimeout: 15 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { limits.Close() })
	for range 2 { // it learns the node's role after its first answer
		goCheck(t, limits, "central", "first")
	}
	return limits
}

func goCheck(t *testing.T, limits *sdk.Client, policy, user string) bool {
	d, err := limits.Take(t.Context(), sdk.Request{Policy: policy, Attrs: sdk.Attrs{"user": user}})
	if err != nil {
		t.Error(err)
	}
	return d.Allowed
}
