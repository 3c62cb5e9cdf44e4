//go:build fleet

package fleet

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/internal/fixture"
	nodeclient "limitd/internal/client"
	"limitd/internal/proxy"
	"limitd/internal/testutil/testenv"
)

const (
	// hostCommand makes the test's binary run proxies, because thousands of processes would not fit into memory.
	hostCommand = "host-proxies"
	perHost     = 1000
	callEvery   = 4 * time.Second
)

// hostProxies starts a proxy with the default settings at each address, one after another. It returns only errors.
func hostProxies(nodes, caFile string, addrs []string) error {
	pem, err := os.ReadFile(caFile)
	if err != nil {
		return err
	}
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(pem)
	var targets []nodeclient.Target
	for addr := range strings.SplitSeq(nodes, ",") {
		targets = append(targets, nodeclient.Target{Host: addr, TLS: trust})
	}
	cfg := proxy.DefaultConfig()
	cfg.Targets = func() ([]nodeclient.Target, error) { return targets, nil }
	cfg.Log = slog.New(slog.DiscardHandler)
	for _, addr := range addrs {
		p, err := proxy.New(cfg)
		if err != nil {
			return err
		}
		ln, err := net.Listen("tcp", addr)
		if err != nil {
			return err
		}
		go p.Serve(context.Background(), ln)
		time.Sleep(18 * time.Millisecond)
	}
	fmt.Println("started")
	time.Sleep(time.Hour)
	return errors.New("the test has not stopped this process")
}

// startSidecars returns the client of each new proxy.
func (c secureCluster) startSidecars(t *testing.T, n int) (all []*client) {
	self, err := os.Executable()
	testenv.Must(t, err)
	for ports := range slices.Chunk(framework.ReservePorts(t, n), perHost) {
		args := []string{hostCommand, fixture.Addresses(c.Nodes...), c.ca.CertFile}
		for _, port := range ports {
			args = append(args, framework.Addr(port))
		}
		// A collection of this heap would hold up all its proxies at once.
		host := framework.LaunchProgram(t, self, []string{"GOGC=off", "GOMEMLIMIT=6GiB"}, c.Dir, "proxies", args...)
		framework.Eventually(t, time.Minute, "the proxies start", func() bool { return strings.Contains(host.Out.String(), "started") })
		for _, port := range ports {
			cl := &client{id: len(all)}
			t.Cleanup(cl.close)
			testenv.Must(t, cl.connect(framework.Addr(port), nil))
			all = append(all, cl)
		}
	}
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// startWithSidecars starts the last release and n proxies. It also returns their calls a second.
func startWithSidecars(t *testing.T, n int) (secureCluster, []*client, int) {
	old := lastRelease(t)
	// A proxy has one thread by default, and a node of the ECS template has one core.
	t.Setenv("GOMAXPROCS", "1")
	threads := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(threads) })
	t.Logf("%d proxies on %d cores", n, runtime.NumCPU())
	c := startSecureCluster(t, old)
	return c, c.startSidecars(t, n), n / int(callEvery.Seconds())
}

// The chart does not wait for the proxies to reconnect. Its pace suffices for as many as docs/sizing.md says.
func TestSidecarsAtTheChartsPace(t *testing.T) {
	values := framework.ReadText(t, "../../deploy/helm/limitd/values.yaml")
	pace, err := time.ParseDuration(regexp.MustCompile(`(?m)^minReadySeconds: (\d+)`).FindStringSubmatch(values)[1] + "s")
	testenv.Must(t, err)
	c, all, perSecond := startWithSidecars(t, *paced)
	c.failOneAtATime(t, all, perSecond, func() { time.Sleep(pace) })
}

// Thousands of proxies that seldom call hide each single fault, and let the cluster come back from a lost quorum.
// They share the nodes' cores, so a small machine runs fewer. A node gets handshakes at the same rate, for a shorter time.
func TestSidecars(t *testing.T) {
	c, all, perSecond := startWithSidecars(t, *sidecars)
	// The nodes and all proxies share this machine's cores, so it needs many seconds for one node's handshakes.
	c.failOneAtATime(t, all, perSecond, func() {
		began := time.Now()
		for _, nd := range c.Nodes {
			for info(nd, "connected_clients") < int64(2*len(all)*95/100) {
				if time.Since(began) > 2*time.Minute {
					t.Fatalf("the proxies do not reconnect to %s", nd.ID)
				}
				time.Sleep(time.Second)
			}
		}
		t.Logf("the proxies have reconnected after %v", time.Since(began).Round(time.Second))
	})
	if t.Failed() {
		return // the clients' counts are unknown
	}

	for _, cl := range all {
		cl.outage = new(outage)
	}
	load, stop := startLoad(t, all, perSecond)
	defer stop()
	lost := c.Others(c.Others(c.Leader())[0])
	for _, nd := range lost {
		nd.Kill()
	}
	time.Sleep(15 * time.Second) // all proxies have backed off
	load.report(t, "the outage")
	restarted := time.Now()
	// Few cores have time only for the handshakes of one node. In the simulator's TestFleet, both return.
	for _, nd := range lost[:*returning] {
		c.StartBuild(framework.Binary, nd)
	}
	time.Sleep(2 * *settle)
	stop()
	load.report(t, "the return")

	var longest time.Duration
	for _, cl := range all {
		if cl.outage.lastRefused.IsZero() {
			t.Fatalf("client %d has not noticed the outage", cl.id)
		}
		longest = max(longest, cl.outage.lastRefused.Sub(restarted))
	}
	t.Logf("all proxies limited again %v after the nodes were started", longest.Round(time.Millisecond))
	framework.CheckLatency(t, "limiting again", 3*time.Second, longest, restarted)
}

// outage is the state of a client whose calls may be refused.
type outage struct {
	lastRefused time.Time
	inDoubt     int  // calls since the last count
	closed      bool // the proxy has answered by itself, and so ends the connection
}

func (o *outage) call(c *client) (err error) {
	if o.closed {
		c.close()
		err = c.connect(c.conn.RemoteAddr().String(), nil)
	}
	if err == nil {
		err = c.increment(c.count + 1)
	}
	o.closed = strings.Contains(c.reply, "no node has answered the proxy")
	switch code, _, _ := strings.Cut(c.reply, " "); code {
	case "-INDOUBT":
		o.inDoubt++
		fallthrough
	case "-CLUSTERDOWN", "-TRYAGAIN", "-LOADING":
		o.lastRefused = time.Now()
		return nil
	}
	count, _ := strconv.Atoi(strings.Trim(c.reply, ":\r\n"))
	if count <= c.count || count > c.count+1+o.inDoubt {
		return err
	}
	c.count, o.inDoubt = count, 0
	return nil
}
