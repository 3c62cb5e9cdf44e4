package cluster

import (
	"encoding/binary"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"limitd/fsm"
)

func TestClusterStartsAtTheVotersMedianClock(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.nodes[0].clock.wall.Store(int64(6 * time.Hour))
		c.nodes[1].clock.wall.Store(int64(-time.Hour))
		right := &c.nodes[2].cfg // never the first leader
		right.Heartbeat, right.Election, right.DiskStall = time.Minute, time.Minute, time.Hour
		for _, tn := range c.nodes {
			c.start(tn)
		}
		near(t, "at the start", timeOn(t, c.leader()), time.Now().UnixNano(), time.Minute)
	})
}

// lineCounter counts the log lines that contain text.
type lineCounter struct {
	text  string
	lines atomic.Int64
}

func (c *lineCounter) Write(line []byte) (int, error) {
	if strings.Contains(string(line), c.text) {
		c.lines.Add(1)
	}
	return len(line), nil
}

func TestWrongDateIsReportedAndItsCorrectionSurvivesAReboot(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		warnings := &lineCounter{text: "limitd cluster calendar --sync --addr 127.0.0.1:6381"}
		c := startTestCluster(t, 1, func(cfg *Config) { cfg.Logger = slog.New(slog.NewTextHandler(warnings, nil)) })
		tn := c.leader()
		wantDrift := func(when string, want time.Duration) {
			t.Helper()
			var s Status
			eventually(t, "a known drift", func() bool { s = tn.Status(); return s.DriftKnown })
			near(t, when, int64(s.Drift), int64(want), time.Minute)
		}
		tn.clock.wall.Store(int64(6 * time.Hour))
		wantDrift("after the wall clock was set", -6*time.Hour)
		eventually(t, "a warning", func() bool { return warnings.lines.Load() > 0 })
		eventually(t, "the offset to be set", func() bool {
			turn, err := tn.Begin()
			if err != nil {
				return false
			}
			set := fsm.Effect{Op: fsm.OpSetOffset, State: binary.LittleEndian.AppendUint64(nil, uint64(6*time.Hour))}
			_, o := tn.Commit(fsm.AppendEntry(nil, turn, []fsm.Effect{set}))
			return o == fsm.Applied
		})
		wantDrift("after the correction", 0)
		c.reboot(nil, 7*time.Hour)
		wantDrift("after a reboot", 0)
	})
}

func TestReminderIgnoresBlipsAndRepeatsHourly(t *testing.T) {
	var blips, lasting reminder
	warnings := 0
	for second := range int64(2 * 3600) {
		if blips.due(second%warnAfter != 0, second*1e9) {
			t.Fatal("a passing condition was reported")
		}
		if lasting.due(true, second*1e9) {
			warnings++
		}
	}
	if warnings != 2 {
		t.Errorf("%d warnings in two hours", warnings)
	}
}

func TestDifferentZoneDataIsReported(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T) {
		warnings := &lineCounter{text: "zone_data=2025a differing=[n3]"}
		c := startTestCluster(t, 3, func(cfg *Config) {
			cfg.ZoneData, cfg.Logger = "2025a", slog.New(slog.NewTextHandler(warnings, nil))
			if cfg.ID == "n3" {
				cfg.ZoneData = "2025b"
			}
		})
		eventually(t, "warnings from n1 and n2", func() bool { return warnings.lines.Load() == 2 })
		if got := c.nodes[0].Status().ZoneMismatches; got != 1 {
			t.Errorf("%d mismatches, want 1", got)
		}
	})
}
