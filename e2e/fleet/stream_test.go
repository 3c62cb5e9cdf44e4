//go:build fleet

package fleet

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"limitd/e2e/framework"
	"limitd/internal/testutil/nettest"
	"limitd/internal/testutil/timing"
)

// A streamer is one client that sends requests until ctx ends. It returns the amount of replies, in its own unit.
type streamer func(ctx context.Context, addr string) (replies int64, err error)

// streamBytes repeats a request without waiting for the replies, and counts their bytes.
func streamBytes(request []byte) streamer {
	requests := bytes.Repeat(request, 1+64<<10/len(request))
	return func(ctx context.Context, addr string) (int64, error) {
		conn, err := net.DialTimeout("tcp", addr, patience)
		if err != nil {
			return 0, err
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		go func() {
			for {
				if _, err := conn.Write(requests); err != nil {
					return
				}
			}
		}()
		return io.Copy(io.Discard, conn)
	}
}

func streamCommand(args ...string) streamer { return streamBytes(nettest.Command(args...)) }

func streamHTTP(path, body string) streamer {
	return streamBytes(fmt.Appendf(nil, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body))
}

// streamEnvoy keeps 32 calls under way on one connection, and counts the answers.
func streamEnvoy(ctx context.Context, addr string) (int64, error) {
	conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	request := &rls.RateLimitRequest{
		Domain:      "d",
		Descriptors: []*common.RateLimitDescriptor{{Entries: []*common.RateLimitDescriptor_Entry{{Key: "user", Value: "u"}}}},
	}
	var answers atomic.Int64
	var callers sync.WaitGroup
	for range 32 {
		callers.Go(func() {
			for ctx.Err() == nil {
				if _, err := rls.NewRateLimitServiceClient(conn).ShouldRateLimit(ctx, request); err == nil {
					answers.Add(1)
				}
			}
		})
	}
	callers.Wait()
	return answers.Load(), nil
}

// Clients that never wait for a reply cause no election, and no proxy takes their node for dead.
func TestStreamingClients(t *testing.T) {
	denial := streamCommand("CL.THROTTLE", "k", "0", "1", "3600")
	for _, tc := range []struct {
		name, to string
		stream   streamer
	}{
		{"pings", "leader", streamCommand("PING")},
		{"denials", "leader", denial},
		{"writes", "leader", streamCommand("INCR", "n")},
		{"INFO", "leader", streamCommand("INFO")},
		{"denials", "follower", denial},
		{"pings", "proxy", streamCommand("PING")},
		{"denials", "proxy", denial},
		{"empty lines", "proxy", streamBytes([]byte("PING\r\n" + strings.Repeat("\r\n", 1<<19)))},
		{"inline pings", "proxy", streamBytes([]byte("PING\r\n"))},
		{"denials", "HTTP", streamHTTP("/v1/take", `{"key": "k", "limit": "1/1h"}`)},
		{"denials", "Envoy", streamEnvoy},
	} {
		t.Run(tc.name+" to "+tc.to, func(t *testing.T) {
			c := framework.NewCluster(t, 3, "")
			leader := c.Nodes[0]
			addrs := map[string]string{"leader": leader.Addr, "follower": c.Nodes[1].Addr}
			for _, name := range []string{"proxy", "HTTP", "Envoy"} {
				addrs[name] = framework.ReserveAddr(t, 1)
			}
			leader.Args = append(leader.Args, "--http-listen", addrs["HTTP"], "--grpc-listen", addrs["Envoy"])
			c.StartAll()
			c.MakeLeader(leader)
			framework.Eventually(t, patience, "the policy is applied", func() bool {
				return leader.Client.Do(t.Context(), "RL.POLICY", "SET", "policy.d.rule = [{name = 'r', by = 'user', limits = '1/1h'}]").Err() == nil
			})
			proxy := framework.Launch(t, t.TempDir(), "proxy", "proxy", "--addr", leader.Addr+","+addrs["follower"], "--listen", addrs["proxy"])
			proxy.AwaitLog("found the leader")
			light := leader.Client
			if tc.to == "proxy" {
				light = framework.Dial(t, addrs["proxy"])
			}
			term, began := info(leader, "raft_term"), time.Now()

			streamBesideALightCaller(t, tc.stream, addrs[tc.to], light)

			for _, nd := range c.Nodes {
				framework.CheckElections(t, nd.ID, info(nd, "raft_term")-term, began)
			}
			if n := strings.Count(proxy.Out.String(), "node is down"); n > 0 {
				framework.FailUnlessStalled(t, began, "the proxy took a node for dead %d times", n)
			}
		})
	}
}

// streamBesideALightCaller runs the streaming clients, and checks that another client's writes succeed meanwhile.
func streamBesideALightCaller(t *testing.T, stream streamer, addr string, light framework.Client) {
	ctx, cancel := context.WithTimeout(t.Context(), *settle)
	defer cancel()
	var total atomic.Int64
	var running sync.WaitGroup
	for range *streaming {
		running.Go(func() {
			replies, err := stream(ctx, addr)
			if ctx.Err() == nil {
				t.Errorf("a streaming client ended early: %v", err)
			}
			total.Add(replies)
		})
	}
	var calls results
	for ctx.Err() == nil {
		sent := time.Now()
		calls.add(sent, light.Incr(t.Context(), "light").Err())
		time.Sleep(5 * time.Millisecond)
	}
	running.Wait()
	if total.Load() == 0 {
		t.Error("the streaming clients got no reply")
	}
	all := calls.report(t, fmt.Sprintf("beside a stream of %d", total.Load()))
	timing.Machine().CheckLatency(t, "the light caller's calls", timing.Bound{Over: 300 * time.Millisecond}, all...)
}
