//go:build failover

package failover

import (
	"crypto/rand"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/internal/testutil/loadgen"
)

// A firewall makes the followers take the leader a for dead, while it still answers reads. None of those may lack a
// write of its successor, whichever nodes run the last release.
func TestMixedClusterThroughFalseAlarms(t *testing.T) {
	if *previous == "" {
		t.Fatal("this test needs -previous")
	}
	for _, older := range []string{"a", "ab", "b", "bc"} {
		t.Run(older+" on the last release", func(t *testing.T) {
			s := &store{t: t, lan: netns.NewLAN(t), binaries: map[string]string{}}
			for _, id := range older {
				s.binaries[string(id)] = *previous
			}
			s.startNodes(framework.Binary, "serve", "--peer-insecure")
			for range 3 {
				s.falseAlarm(s.copies[0], s.copies[1:])
			}
		})
	}
}

func (s *store) falseAlarm(leader *server, followers []*server) {
	ctx := s.t.Context()
	s.await("the transfer", func() bool { return leader.client.Do(ctx, "RL.CLUSTER", "TRANSFER", "a").Err() == nil })
	s.roles()
	var written, reads atomic.Int64
	var load loadgen.Group
	defer load.Stop()
	prefix := rand.Text()
	load.Loop(2*time.Millisecond, func(n int) {
		if followers[0].client.Set(ctx, fmt.Sprint(prefix, n), 1, 0).Err() == nil {
			written.Store(int64(n))
		}
	})
	s.await("a write", func() bool { return written.Load() > 0 })
	load.Loop(time.Millisecond, func(int) {
		// Unlike GET, this does not wait behind an entry that cannot be committed.
		found, err := leader.client.Exists(ctx, fmt.Sprint(prefix, written.Load())).Result()
		if err == nil && found == 0 {
			s.t.Error("stale read: the leader lacks a key that was written before")
			load.Cancel()
		}
		if err == nil {
			reads.Add(1)
		}
	})
	s.await("reads", func() bool { return reads.Load() > 100 })
	leader.host.Shell(`nft "add table ip cut; add chain ip cut c { type filter hook input priority 0; ip saddr { $1, $2 } meta l4proto tcp reject with tcp reset; }"`,
		followers[0].host.IP, followers[1].host.IP)
	s.await("a new leader", func() bool { return slices.ContainsFunc(followers, s.isPrimary) })
	before := written.Load()
	s.await("its writes", func() bool { return written.Load() > before+50 || s.t.Failed() })
	leader.host.Shell("nft delete table ip cut")
	s.roles()
}
