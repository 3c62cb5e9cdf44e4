//go:build sdk && slow

package sdk

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/e2e/framework/sdktest"
	"limitd/internal/base/farlink"
	"limitd/internal/testutil/nettest"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/timing"
)

// buildDrivers returns the command of each SDK's driver.
func buildDrivers(t *testing.T) map[string][]string {
	goDriver := filepath.Join(t.TempDir(), "driver")
	framework.MustRun(t, "go", "go", "build", "-o", goDriver, "main.go", "further.go")
	python, nodeJS := testenv.Program(t, "python3-sdk"), framework.NeedNodeJS(t, "sdk/node")
	pythonDriver, nodeDriver := installWheel(t, python)+"/driver.py", sdktest.InstallTarball(t)+"/dist/driver.js"
	return map[string][]string{
		"go":        {goDriver},
		"python":    {python, pythonDriver, "sync"},
		"asyncio":   {python, pythonDriver, "asyncio"},
		"node":      {nodeJS, nodeDriver, "express", "addrs"},
		"node-http": {nodeJS, nodeDriver, "hono", "urls"},
	}
}

// visit is one request to an application.
type visit struct {
	began   time.Time
	took    time.Duration
	status  int
	limited bool // the cluster has decided it
}

// application is a driver's middleware, on a client with the default timeouts.
type application struct {
	name, url, fallback string
	addrs, urls         []string
	http                *http.Client
	visits              []*visit
}

func (a *application) visit() visit {
	client := map[string]any{"name": a.name, "addrs": a.addrs, "urls": a.urls, "timeout_ms": 5000}
	if a.fallback != "" {
		client["fallback"] = a.fallback
	}
	call, _ := json.Marshal(map[string]any{"client": client, "op": "take", "key": a.name, "limit": "1000000/1h"})
	req, _ := http.NewRequest("GET", a.url+"/app", nil)
	req.Header.Set("X-Call", string(call))
	v := visit{began: time.Now()}
	if res, err := a.http.Do(req); err == nil {
		io.Copy(io.Discard, res.Body)
		res.Body.Close()
		v.status = res.StatusCode
		v.limited = res.Header.Get("RateLimit") != ""
	}
	v.took = time.Since(v.began)
	return v
}

// load starts requests at a fixed rate until ctx ends.
func (a *application) load(ctx context.Context) {
	interval := 50 * time.Millisecond
	if a.fallback == "" {
		interval *= 3 // each retries for 5 s, and more would use up the processors
	}
	var running sync.WaitGroup
	for tick := time.Tick(interval); ctx.Err() == nil; <-tick {
		v := new(visit)
		a.visits = append(a.visits, v)
		running.Go(func() { *v = a.visit() })
	}
	running.Wait()
}

// outage is a fault that lasts for 9 s. The leader is the first of the nodes.
type outage struct {
	name        string
	signal      syscall.Signal
	nodes       int           // that get the signal; all but the leader return
	leaderDelay time.Duration // of the link between the clients and the leader
	firstDelay  time.Duration // of the link to the follower that the clients try first
}

func TestSDKOutages(t *testing.T) {
	drivers := buildDrivers(t)
	for _, o := range []outage{
		{name: "two dead", signal: syscall.SIGKILL, nodes: 2},
		{name: "all dead", signal: syscall.SIGKILL, nodes: 3},
		{name: "two silent", signal: syscall.SIGSTOP, nodes: 2},
		{name: "all silent", signal: syscall.SIGSTOP, nodes: 3},
		{name: "silent leader", signal: syscall.SIGSTOP, nodes: 1},
		{name: "slow leader", leaderDelay: 350 * time.Millisecond},
		{name: "slow follower", firstDelay: 350 * time.Millisecond},
	} {
		t.Run(o.name, func(t *testing.T) { o.play(t, drivers) })
	}
	t.Run("silent name server", func(t *testing.T) { testSilentNameServer(t, drivers) })
}

// delayed returns an address that leads to addr with a longer round trip.
func delayed(t *testing.T, addr string, roundTrip time.Duration) string {
	if roundTrip == 0 {
		return addr
	}
	ln := nettest.Listen(t)
	go farlink.Serve(ln, addr, roundTrip)
	return ln.Addr().String()
}

// startApplications starts two applications for each driver: with a fallback, and without one.
func startApplications(t *testing.T, drivers map[string][]string, addrs, urls []string) (apps []*application) {
	client := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	for _, name := range slices.Sorted(maps.Keys(drivers)) {
		address := framework.Addr(framework.ReservePorts(t, 1)[0])
		framework.LaunchProgram(t, drivers[name][0], []string{"PORT=" + framework.PortOf(address)}, t.TempDir(), name, drivers[name][1:]...)
		framework.AwaitHTTP(t, "http://"+address, 404, "")
		for _, fallback := range []string{"open", ""} {
			apps = append(apps, &application{name: name + "/" + fallback, url: "http://" + address, fallback: fallback, addrs: addrs, urls: urls, http: client})
		}
	}
	return apps
}

func (o outage) play(t *testing.T, drivers map[string][]string) {
	c := framework.NewCluster(t, 3, "")
	urlOf := c.EnableHTTP()
	c.StartAll()
	leader := c.Leader()
	nodes := append([]*framework.Node{leader}, c.Others(leader)...)
	var addrs, urls []string
	for i, nd := range slices.Backward(nodes) {
		delay := []time.Duration{o.leaderDelay, 0, o.firstDelay}[i]
		addrs = append(addrs, delayed(t, nd.Addr, delay))
		urls = append(urls, "http://"+delayed(t, strings.TrimPrefix(urlOf[nd], "http://"), delay))
	}
	apps := startApplications(t, drivers, addrs, urls)
	loading, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	var load sync.WaitGroup
	for _, a := range apps {
		load.Go(func() { a.load(loading) })
	}
	time.Sleep(time.Second)

	began := time.Now()
	for _, nd := range nodes[:o.nodes] {
		nd.Cmd.Process.Signal(o.signal)
		defer func() { nd.Kill() }()
	}
	time.Sleep(9 * time.Second)
	ended := time.Now()
	for i := 1; i < o.nodes; i++ {
		if o.signal == syscall.SIGKILL {
			c.Start(nodes[i])
		} else {
			nodes[i].Cmd.Process.Signal(syscall.SIGCONT)
		}
	}
	framework.Eventually(t, 30*time.Second, "the quorum returns", func() bool {
		return nodes[2].Client.Do(t.Context(), "RL.TAKE", "quorum", "1000/1s").Err() == nil
	})
	returned := time.Now()
	time.Sleep(3 * time.Second)
	stop()
	load.Wait()
	for _, a := range apps {
		o.judge(t, a, began, ended, returned)
	}
}

func (o outage) judge(t *testing.T, a *application, began, ended, returned time.Time) {
	var waits []timing.Span
	var unlimitedFor time.Duration
	var failed int
	known := began.Add(4 * time.Second)
	if a.fallback == "" {
		known = began.Add(5200 * time.Millisecond) // the first call has had its timeout
	}
	for _, v := range a.visits {
		if v.began.After(known) && v.began.Before(ended) {
			waits = append(waits, timing.Span{Began: v.began, Took: v.took})
		}
		if !v.limited {
			unlimitedFor = max(0, v.began.Sub(returned))
		}
		if v.status != http.StatusOK {
			failed++
		}
	}
	probes := int(3 * ended.Sub(known).Seconds()) // in Node, two calls a second are the probes
	t.Logf("%-14s waits %v in the median, limits again after %v, %d failed", a.name, timing.Percentile(waits, 50), unlimitedFor, failed)
	timing.Machine().CheckLatency(t, a.name, timing.Bound{Percent: min(50, 100*probes/max(1, len(waits))), Over: 100 * time.Millisecond}, waits...)
	framework.CheckLatency(t, a.name+" limits again", 2*time.Second, unlimitedFor, returned)
	mayFail := a.fallback == "" && o.nodes > 1
	if failed > 0 && !mayFail {
		t.Errorf("%s: %d requests failed", a.name, failed)
	}
}

// The system's resolver asks the second name server after 5 s, which is longer than an attempt.
func testSilentNameServer(t *testing.T, drivers map[string][]string) {
	l := netns.NewLAN(t)
	var addrs []string
	for _, name := range []string{"a.test", "b.test", "c.test"} {
		l.Names.Store(name, "127.0.0.1")
		addrs = append(addrs, name+":6380")
	}
	l.Hub.Shell("ip neigh add 10.77.0.250 lladdr 02:00:00:00:00:fa dev br0")
	l.Hub.WriteFile("resolv.conf", "nameserver 10.77.0.250\nnameserver 10.77.0.1\n")
	l.Hub.Start(nil, framework.Binary, "serve", "--listen", "127.0.0.1:6380").AwaitLog("msg=serving")
	client := &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DialContext: l.Dial}}
	var running sync.WaitGroup
	for i, name := range slices.Sorted(maps.Keys(drivers)) {
		if name == "node-http" {
			continue // fetch drops the connection of a call that has timed out
		}
		port := fmt.Sprint(3000 + i)
		l.Hub.Start([]string{"PORT=" + port}, drivers[name]...)
		a := &application{name: name, url: "http://a.test:" + port, fallback: "open", http: client, addrs: addrs}
		running.Go(func() {
			began := time.Now()
			limits := func() bool {
				time.Sleep(3 * time.Second) // overlapping calls could keep one lookup going
				return a.visit().limited
			}
			if framework.Poll(30*time.Second, limits) {
				t.Logf("%s limits after %v", name, time.Since(began))
			} else {
				t.Errorf("%s has not reached the node", name)
			}
		})
	}
	running.Wait()
}
