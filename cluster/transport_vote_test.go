package cluster

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// restartingPort is a Raft stream layer whose accepted connections a test can close.
type restartingPort struct {
	net.Listener
	accepted chan net.Conn
}

func (p restartingPort) Accept() (net.Conn, error) {
	conn, err := p.Listener.Accept()
	if err == nil {
		p.accepted <- conn
	}
	return conn, err
}

func (restartingPort) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return network.Dial(context.Background(), strings.Fields(string(addr))[0], time.Now().Add(timeout)) // see peer.MemberAt
}

func TestVoteRequestsReachAVoterThatHasRestarted(t *testing.T) {
	virtual(t, func(t *testing.T) {
		listen := func() (*raft.NetworkTransport, restartingPort) {
			ln, err := network.Listen(t.Context(), freeAddr())
			if err != nil {
				t.Fatal(err)
			}
			port := restartingPort{ln, make(chan net.Conn, 2*pooledConns)}
			trans := raft.NewNetworkTransport(port, pooledConns, time.Minute, io.Discard)
			t.Cleanup(func() {
				trans.CloseStreams()
				trans.Close()
			})
			return trans, port
		}
		for name, ask := range map[string]func(*transport, raft.ServerAddress) error{
			"vote": func(from *transport, to raft.ServerAddress) error {
				return from.RequestVote("voter", to, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
			},
			"pre-vote": func(from *transport, to raft.ServerAddress) error {
				return from.RequestPreVote("voter", to, &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{})
			},
		} {
			own, _ := listen()
			candidate := &transport{NetworkTransport: own, transportConfig: transportConfig{replica: &replica{}}}
			voter, port := listen()
			// The voter answers when all n requests have arrived, so that each has its own connection.
			askAtOnce := func(n int) {
				go func() {
					var waiting []raft.RPC
					for range n {
						waiting = append(waiting, <-voter.Consumer())
					}
					for _, rpc := range waiting {
						rpc.Respond(struct{}{}, nil)
					}
				}()
				var asking sync.WaitGroup
				for range n {
					asking.Go(func() {
						if err := ask(candidate, voter.LocalAddr()); err != nil {
							t.Errorf("%s: %v", name, err)
						}
					})
				}
				asking.Wait()
			}
			askAtOnce(pooledConns)
			for range pooledConns {
				(<-port.accepted).Close()
			}
			askAtOnce(1)
		}
	})
}
