package server

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"limitd/cluster"
	"limitd/internal/base/redisclient"
	"limitd/internal/config"
	"limitd/internal/testutil/clitest"
	"limitd/trace"
)

func TestANodeInServiceKnowsNothingOfTheLab(t *testing.T) {
	before := cluster.Config{SnapshotThreshold: 4096, TrailingBytes: 256 << 20}
	after := before
	Lab{}.hurry(&after)
	if after.SnapshotThreshold != before.SnapshotThreshold || after.TrailingBytes != before.TrailingBytes || after.TrailingFloor != 0 || after.SnapshotPortion != 0 || after.SnapshotInterval != 0 {
		t.Errorf("without the flags the configuration became %+v", after)
	}
}

// TestANodeOfTheLabTracesAndTakesSnapshots: its calls are found by their tags, and a
// handful of entries is enough for a snapshot, which it comes back by.
func TestANodeOfTheLabTracesAndTakesSnapshots(t *testing.T) {
	dir := t.TempDir()
	lab := Lab{Trace: filepath.Join(dir, "n1.jsonl"), SnapshotEvery: 8}
	cfg := config.Default()
	self := config.Node{ID: "n1", RESP: clitest.FreeAddress(t), Peer: clitest.FreeAddress(t), Data: filepath.Join(dir, "data")}
	cfg.Nodes = []config.Node{self}
	r := redisclient.New(redisclient.Options{Addr: self.RESP, MaxRetries: -1})
	t.Cleanup(func() { r.Close() })
	run := func(use func(s *server)) {
		s, err := openServer(Options{Config: cfg, Node: self, Lab: lab, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		use(s)
		if err := s.stop(); err != nil {
			t.Fatal(err)
		}
	}
	run(func(s *server) {
		for tag := uint64(1); ; tag++ {
			p := r.Pipeline()
			p.Do(context.Background(), "RL.TRACE", fmt.Sprint(tag))
			p.Do(context.Background(), "CL.THROTTLE", fmt.Sprint("k", tag), 9, 1, 60)
			if _, err := p.Exec(context.Background()); err != nil {
				t.Fatal(err)
			}
			if s.node.Status().SnapshotIndex >= 8 {
				return
			}
			if tag == 10_000 {
				t.Fatal("no snapshot was taken")
			}
			time.Sleep(time.Millisecond)
		}
	})
	run(func(*server) {})
	tags, restored := map[uint64]int{}, uint64(0)
	if err := trace.Read(lab.Trace, func(row trace.Row) error {
		for _, c := range row.Calls {
			tags[c.Tag]++
		}
		if row.Kind == trace.Restored {
			restored = row.Index
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for tag := range uint64(len(tags)) {
		if tags[tag+1] != 1 {
			t.Errorf("call %d is in %d rows", tag+1, tags[tag+1])
		}
	}
	if len(tags) == 0 || restored < 8 {
		t.Errorf("%d calls, restored at %d", len(tags), restored)
	}
}
