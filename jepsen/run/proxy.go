package run

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/proxy/link"
	"limitd/internal/testutil/launch"
	"limitd/jepsen/history"
	"limitd/jepsen/lab"
	"limitd/jepsen/workload"
)

// proxy is a process of limitd proxy. It reaches each node through a relay on loopback, which follows
// the node to a new address, and which breaks some connections so that every run has resends.
type proxy struct {
	*launch.Proxy

	stopRelays context.CancelFunc
	relays     sync.WaitGroup
	late       atomic.Int64 // copies that a relay has delivered after it had broken their connection
}

const (
	breakOneIn = 10                     // batches
	lateCopy   = 100 * time.Millisecond // the longest delay of one
)

// startProxy returns when the proxy knows a leader. With breaking unset, the relays only relay.
func (r *runner) startProxy(breaking bool) (_ *proxy, err error) {
	ctx, stop := context.WithCancel(context.Background())
	p := &proxy{stopRelays: stop}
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
	p.Proxy, err = launch.StartProxy(ctx, r.o.Binary, history.LogFile(r.o.Dir, "proxy"), addrs)
	if err != nil {
		stop()
		return nil, err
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
	dial := workload.Dialer(func(_ string, d time.Duration) (net.Conn, error) { return net.DialTimeout("tcp", p.Addr, d) }).As(user)
	return func(*rand.Rand) (net.Conn, error) { return dial("", time.Second) }
}

var resendsMetric = regexp.MustCompile(`(?m)^limitd_proxy_resends_total (\d+)$`)

// stop ends the proxy, and returns what it has done. An error is the proxy's fault.
func (p *proxy) stop() (did history.Proxy, err error) {
	metrics, err := p.Get("/metrics")
	if m := resendsMetric.FindStringSubmatch(metrics); m != nil {
		did.Resends, err = strconv.ParseInt(m[1], 10, 64)
	}
	if stopErr := p.Stop(); stopErr != nil {
		err = errors.Join(err, stopErr)
	} else if code := p.ExitCode(); code != 0 {
		err = errors.Join(err, fmt.Errorf("it ended with code %d", code))
	}
	p.stopRelays()
	p.relays.Wait()
	did.Late = p.late.Load()
	return did, err
}
