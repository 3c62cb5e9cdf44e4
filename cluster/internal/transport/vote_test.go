package transport

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"limitd/internal/testutil/memnet"
)

var sockets memnet.Network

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
	return sockets.Dial(context.Background(), string(addr), time.Now().Add(timeout))
}

func TestVoteRequestsReachAVoterThatHasRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listen := func() (*raft.NetworkTransport, restartingPort) {
			ln, err := sockets.Listen(t.Context(), sockets.FreeAddr())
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
		for name, ask := range map[string]func(*Transport, raft.ServerAddress) error{
			"vote": func(from *Transport, to raft.ServerAddress) error {
				return from.RequestVote("voter", to, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{})
			},
			"pre-vote": func(from *Transport, to raft.ServerAddress) error {
				return from.RequestPreVote("voter", to, &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{})
			},
		} {
			own, _ := listen()
			candidate := &Transport{NetworkTransport: own, Config: Config{Replica: recentContact{}}}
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
