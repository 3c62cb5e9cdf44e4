package run

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/proxy/link"
	"limitd/jepsen/history"
	"limitd/jepsen/lab"
	"limitd/jepsen/workload"
	"limitd/proc"
)

// proxy is a process of limitd proxy. It reaches each node through a relay on loopback, which follows
// the node to a new address, and which breaks some connections so that every run has resends.
type proxy struct {
	process      *proc.Process
	listen, http string

	stopRelays context.CancelFunc
	relays     sync.WaitGroup
	late       atomic.Int64 // copies that a relay has delivered after it had broken their connection
}

const (
	breakOneIn = 10                     // batches
	lateCopy   = 100 * time.Millisecond // the longest delay of one
)

// startProxy returns when the proxy knows a leader. With breaking unset, the relays only relay.
func (r *runner) startProxy(breaking bool) (*proxy, error) {
	own, err := proc.FreeAddrs(2)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	p := &proxy{listen: own[0], http: own[1], stopRelays: stop}
	var addrs []string
	for _, n := range r.lab.Nodes() {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			stop()
			return nil, err
		}
		context.AfterFunc(ctx, func() { ln.Close() })
		addrs = append(addrs, ln.Addr().String())
		dial := func() (net.Conn, error) { return r.lab.Network().Dial(n.ID(), lab.RESPPort, time.Second) }
		p.relays.Go(func() {
			for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
				p.relays.Go(func() { p.relay(conn, dial, breaking) })
			}
		})
	}
	p.process, err = proc.Start("proxy", history.LogFile(r.o.Dir, "proxy"), nil, r.o.Binary,
		"proxy", "--addr", strings.Join(addrs, ","), "--listen", p.listen, "--http-listen", p.http)
	if err != nil {
		stop()
		return nil, err
	}
	ready := func(context.Context) error {
		_, err := p.get("/readyz")
		return err
	}
	if err := proc.Await(ctx, "the proxy to find a leader", drainTime, ready, p.process); err != nil {
		stop()
		return nil, errors.Join(err, p.process.Kill())
	}
	return p, nil
}

// relay connects the proxy to a node. Now and then it closes the proxy's side at a batch, which the node
// still gets: at once, so that only the reply is lost, or late enough to follow its resend.
func (p *proxy) relay(conn net.Conn, dial func() (net.Conn, error), breaking bool) {
	defer conn.Close()
	node, err := dial()
	if err != nil {
		return
	}
	defer node.Close()
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		io.Copy(conn, node)
		conn.Close()
	}()
	for b := make([]byte, 16<<10); ; {
		n, err := conn.Read(b)
		if err != nil {
			return
		}
		broken := breaking && link.BeginsBatch(b[:n]) && rand.IntN(breakOneIn) == 0
		if broken {
			conn.Close()
		}
		if broken && rand.IntN(2) == 0 {
			time.Sleep(rand.N(lateCopy))
			p.late.Add(1)
		}
		node.SetWriteDeadline(time.Now().Add(time.Second))
		if _, err := node.Write(b[:n]); err != nil {
			return
		}
		if broken {
			node.SetReadDeadline(time.Now().Add(time.Second))
			<-answered
			return
		}
	}
}

// dialer connects to the proxy as a user.
func (p *proxy) dialer(user string) func(*rand.Rand) (net.Conn, error) {
	dial := workload.Dialer(func(_ string, d time.Duration) (net.Conn, error) { return net.DialTimeout("tcp", p.listen, d) }).As(user)
	return func(*rand.Rand) (net.Conn, error) { return dial("", time.Second) }
}

func (p *proxy) get(path string) ([]byte, error) {
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	reply, err := client.Get("http://" + p.http + path)
	if err != nil {
		return nil, err
	}
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", path, reply.Status)
	}
	return io.ReadAll(reply.Body)
}

var resendsMetric = regexp.MustCompile(`(?m)^limitd_proxy_resends_total (\d+)$`)

// stop ends the proxy, and returns what it has done. An error is the proxy's fault.
func (p *proxy) stop() (did history.Proxy, err error) {
	metrics, err := p.get("/metrics")
	if m := resendsMetric.FindSubmatch(metrics); m != nil {
		did.Resends, err = strconv.ParseInt(string(m[1]), 10, 64)
	}
	if stopErr := p.process.Stop(); stopErr != nil {
		err = errors.Join(err, stopErr)
	} else if code := p.process.ExitCode(); code != 0 {
		err = errors.Join(err, fmt.Errorf("it ended with code %d", code))
	}
	p.stopRelays()
	p.relays.Wait()
	did.Late = p.late.Load()
	return did, err
}
