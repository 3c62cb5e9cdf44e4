package cluster

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"limitd/fsm"
	"limitd/internal/testutil/clitest"
)

// overTCP puts a node on the machine's network. The nodes of a testCluster share their Members.
func overTCP(b *testing.B) func(*Config) {
	return func(cfg *Config) {
		cfg.Network = nil
		cfg.Members[slices.Index(cfg.Members, advice(*cfg).self())].Peer = clitest.FreeAddress(b)
	}
}

// BenchmarkCommit is one batch after the other through three nodes that sync
// their logs, as limiter's rounds go.
func BenchmarkCommit(b *testing.B) {
	for _, size := range []int{100, 100 << 10} {
		b.Run(map[int]string{100: "small", 100 << 10: "100KiB"}[size], func(b *testing.B) {
			c := startTestCluster(b, 3, overTCP(b), func(cfg *Config) {
				cfg.Heartbeat, cfg.Election, cfg.Lease = time.Second, time.Second, time.Second
			})
			defer c.stop()
			l := c.leader()
			state := bytes.Repeat([]byte("x"), 1000)
			b.ReportAllocs()
			for b.Loop() {
				turn, err := l.Begin()
				if err != nil {
					b.Fatal(err)
				}
				effects := make([]fsm.Effect, max(size/1000, 1))
				for i := range effects {
					effects[i] = fsm.Effect{Op: fsm.OpReplace, Key: []byte{byte(i)}, Ident: []byte{1}, State: state[:min(size, 1000)], Expiry: turn.At + 1e9}
				}
				if _, o := l.Commit(fsm.AppendEntry(nil, turn, effects)); o != fsm.Applied {
					b.Fatal(o)
				}
			}
		})
	}
}
