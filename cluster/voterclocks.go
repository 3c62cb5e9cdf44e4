package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/clustertime"
	"limitd/cluster/internal/peer"
	"limitd/fsm"
)

// voterClocks reads the voters' clocks over the peer port. It implements [clustertime.Voters].
type voterClocks struct {
	cfg     *Config
	clock   Clock
	replica *replica
	peers   *peerView
	samples *clustertime.Samples
}

var errNoMajority = errors.New("no quorum of voters reported their clocks")

// answer handles peer.KindReceipt.
func (vc *voterClocks) answer(_ []byte, _ time.Duration, reply func([]byte)) {
	reply(vc.samples.Report().Encode())
}

// Reports asks all voters, and waits for each for up to a heartbeat timeout.
func (vc *voterClocks) Reports(ctx context.Context) ([]clustertime.Report, error) {
	var others []raft.Server
	voters := 0
	for _, s := range vc.replica.configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID != vc.replica.serverID() {
			others = append(others, s)
		}
	}
	answers := make(chan *clustertime.Report, len(others))
	for _, s := range others {
		go func() {
			b, o := vc.peers.port.Call(vc.replica.addressOf(s), peer.KindReceipt, nil, vc.cfg.Heartbeat)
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
	if len(reports) < voters/2+1 {
		return nil, errNoMajority
	}
	return reports, nil
}

// polledWall returns the median of the voters' wall clocks. It needs recent
// readings from a quorum.
func (vc *voterClocks) polledWall(near int64) (wall int64, ok bool) {
	var walls []int64
	voters, boot := 0, vc.clock.Boot()
	for _, s := range vc.replica.configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if s.ID == vc.replica.serverID() {
			walls = append(walls, vc.clock.Wall())
		} else if p, ok := vc.peers.polledMember(s.ID); ok && boot-p.heard < int64(wallMaxAge) {
			walls = append(walls, p.status.Wall+boot-p.heard)
		}
	}
	if len(walls) <= voters/2 {
		return 0, false
	}
	return median(walls, near), true
}

// MedianWall polls the voters, and returns the median of their wall clocks.
func (vc *voterClocks) MedianWall() (int64, error) {
	var asked sync.WaitGroup
	for _, m := range vc.peers.roster() {
		if m.Role == "voter" && m.RaftID != vc.replica.raftID {
			asked.Go(func() { vc.peers.askPeer(m) })
		}
	}
	asked.Wait()
	wall, ok := vc.polledWall(vc.clock.Wall())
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
