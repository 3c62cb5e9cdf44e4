package peerview

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clustertime"
	"limitd/cluster/internal/env"
	"limitd/cluster/internal/peer"
	"limitd/cluster/internal/replica"
	"limitd/fsm"
)

// Clocks reads the voters' clocks over the peer port. It implements [clustertime.Voters].
type Clocks struct {
	*env.Env
	replica *replica.Replica
	peers   *View
	samples *clustertime.Samples
}

// NewClocks returns a reader of the clocks of the voters in peers.
func NewClocks(peers *View, samples *clustertime.Samples) *Clocks {
	return &Clocks{Env: peers.Env, replica: peers.replica, peers: peers, samples: samples}
}

const wallMaxAge = 5 * env.CheckEvery // of a peer's wall clock reading

var errNoMajority = errors.New("no quorum of voters reported their clocks")

// Answer handles peer.KindReceipt.
func (vc *Clocks) Answer(_ []byte, _ time.Duration, reply func([]byte)) {
	reply(vc.samples.Report().Encode())
}

// Reports asks all voters, and waits for each for up to a heartbeat timeout.
func (vc *Clocks) Reports(ctx context.Context) ([]clustertime.Report, error) {
	voters := replica.Voters(vc.replica.Configuration().Servers)
	others := slices.DeleteFunc(slices.Clone(voters), func(s raft.Server) bool { return s.ID == vc.replica.ServerID() })
	answers := make(chan *clustertime.Report, len(others))
	for _, s := range others {
		go func() {
			b, o := vc.peers.Port.Call(vc.replica.AddressOf(s), peer.KindReceipt, nil, vc.Cfg.Heartbeat)
			if r, err := clustertime.DecodeReport(b); o == fsm.Applied && err == nil {
				answers <- &r
				return
			}
			answers <- nil
		}()
	}
	reports := []clustertime.Report{vc.samples.Report()}
	for range others {
		select {
		case r := <-answers:
			if r != nil {
				reports = append(reports, *r)
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	if len(reports) <= len(voters)/2 {
		return nil, errNoMajority
	}
	return reports, nil
}

// PolledWall returns the median of the voters' wall clocks. It needs recent
// readings from a quorum.
func (vc *Clocks) PolledWall(near int64) (wall int64, ok bool) {
	var walls []int64
	voters, boot := replica.Voters(vc.replica.Configuration().Servers), vc.Clock.Boot()
	for _, s := range voters {
		if s.ID == vc.replica.ServerID() {
			walls = append(walls, vc.Clock.Wall())
		} else if p, ok := vc.peers.PolledMember(s.ID); ok && boot-p.Heard < int64(wallMaxAge) {
			walls = append(walls, p.Status.Wall+boot-p.Heard)
		}
	}
	if len(walls) <= len(voters)/2 {
		return 0, false
	}
	return median(walls, near), true
}

// MedianWall polls the voters, and returns the median of their wall clocks.
func (vc *Clocks) MedianWall() (int64, error) {
	var asked sync.WaitGroup
	for _, m := range vc.peers.Roster() {
		if m.Role == "voter" && m.RaftID != vc.replica.RaftID {
			asked.Go(func() { vc.peers.AskPeer(m) })
		}
	}
	asked.Wait()
	wall, ok := vc.PolledWall(vc.Clock.Wall())
	if !ok {
		return 0, errNoMajority
	}
	return wall, nil
}

// median returns the median of values. For an even count any point between the two
// middle values qualifies, and the one closest to near is chosen: one of two clocks
// does not outvote the other.
func median(values []int64, near int64) int64 {
	slices.Sort(values)
	return min(max(near, values[(len(values)-1)/2]), values[len(values)/2])
}
