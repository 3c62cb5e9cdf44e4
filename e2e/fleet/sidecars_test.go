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
	"slices"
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
	perHost     = 500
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
		time.Sleep(15 * time.Millisecond)
	}
	fmt.Println("started")
	time.Sleep(time.Hour)
	return errors.New("the test has not stopped this process")
}

// startSidecars returns the client of each new proxy.
func (c secureCluster) startSidecars(t *testing.T) (all []*client) {
	self, err := os.Executable()
	testenv.Must(t, err)
	for ports := range slices.Chunk(framework.ReservePorts(t, *sidecars), perHost) {
		args := []string{hostCommand, fixture.Addresses(c.Nodes...), c.ca.CertFile}
		for _, port := range ports {
			args = append(args, framework.Addr(port))
		}
		host := framework.LaunchProgram(t, self, []string{"GOMAXPROCS=1"}, c.Dir, "proxies", args...)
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

// Thousands of proxies that seldom call hide each single fault, and let the cluster come back from a lost quorum.
func TestSidecars(t *testing.T) {
	c := startSecureCluster(t, lastRelease(t))
	all := c.startSidecars(t)
	perSecond := len(all) / int(callEvery.Seconds())
	c.failOneAtATime(t, all, perSecond)
	if t.Failed() {
		return // the clients' counts are unknown
	}

	for _, cl := range all {
		cl.expectsOutage = true
	}
	load, stop := startLoad(t, all, perSecond)
	defer stop()
	for _, nd := range c.Others(c.Others(c.Leader())[0]) {
		nd.Kill()
	}
	time.Sleep(15 * time.Second) // all proxies have backed off
	load.report(t, "the outage")
	restarted := time.Now()
	c.StartAll()
	t.Logf("all nodes were ready after %v", time.Since(restarted).Round(time.Millisecond))
	time.Sleep(2 * *settle)
	stop()
	load.report(t, "the return")

	var longest time.Duration
	for _, cl := range all {
		if cl.lastRefused.IsZero() {
			t.Fatalf("client %d has not noticed the outage", cl.id)
		}
		longest = max(longest, cl.lastRefused.Sub(restarted))
	}
	t.Logf("all proxies limited again %v after the nodes were started", longest.Round(time.Millisecond))
	framework.CheckLatency(t, "limiting again", 3*time.Second, longest, restarted)
}
