package transport

import (
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"limitd/internal/testutil/testenv"
)

// slowLease takes a while over each grant, so that whatever does not wait for it comes first.
type slowLease struct {
	recentContact
	steps chan string
}

func (l slowLease) note(step string) {
	time.Sleep(time.Millisecond)
	l.steps <- step
}

func (l slowLease) Heard(*raft.AppendEntriesRequest)    { l.note("record the grant") }
func (l slowLease) Voting(*raft.RequestVoteResponse)    { l.note("read the grants") }
func (l slowLease) HeardVote(*raft.RequestVoteResponse) { l.note("record the vote's grant") }
func (slowLease) HeldVote(any) any                      { return nil }
func (slowLease) IsBehind(uint64) bool                  { return false }
func (slowLease) AdmitCandidate(*raft.RPCHeader)        {}

// The proof in package lease depends on this order, in its rules 1 and 3.
func TestGrantsSurroundRaftsSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lease := slowLease{steps: make(chan string, 10)}
		start := func() *Transport {
			ln, err := sockets.Listen(t.Context(), sockets.FreeAddr())
			testenv.Must(t, err)
			tr := &Transport{
				NetworkTransport: raft.NewNetworkTransport(restartingPort{ln, make(chan net.Conn, 2)}, 1, time.Minute, io.Discard),
				Config:           Config{Clock: new(handClock), Lease: lease, Replica: lease}, in: make(chan raft.RPC), done: make(chan struct{}),
			}
			t.Cleanup(func() {
				tr.CloseStreams()
				tr.Close()
			})
			go tr.receive()
			return tr
		}
		caller, voter := start(), start()
		go func() { // in the place of Raft
			request := <-voter.Consumer()
			lease.steps <- "accept the request"
			request.Respond(&raft.AppendEntriesResponse{}, nil)
			request = <-voter.Consumer()
			time.Sleep(time.Second)
			lease.steps <- "cast the vote"
			request.Respond(&raft.RequestVoteResponse{Granted: true}, nil)
		}()
		testenv.Must(t, caller.NetworkTransport.AppendEntries("voter", voter.LocalAddr(), new(raft.AppendEntriesRequest), new(raft.AppendEntriesResponse)))
		testenv.Must(t, caller.RequestVote("voter", voter.LocalAddr(), new(raft.RequestVoteRequest), new(raft.RequestVoteResponse)))
		lease.steps <- "count the vote"
		time.Sleep(time.Second)

		var got []string
		for len(lease.steps) > 0 {
			got = append(got, <-lease.steps)
		}
		want := []string{"record the grant", "accept the request", "cast the vote", "read the grants", "record the vote's grant", "count the vote"}
		if !slices.Equal(got, want) {
			t.Errorf("the steps are out of order: %q", got)
		}
	})
}
