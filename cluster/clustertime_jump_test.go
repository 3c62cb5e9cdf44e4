package cluster

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

func TestJumpOfClusterTimeAfterARebootIsLogged(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	for _, tc := range []struct {
		name       string
		ahead      time.Duration
		keepsClock bool // one machine is not rebooted
		level      string
		jump       string
	}{
		{name: "a short outage", ahead: 10 * time.Minute},
		{name: "hours", ahead: 6 * time.Hour, level: "WARN", jump: "jump=6h0m"},
		{name: "40 days", ahead: 40 * day, level: "ERROR", jump: "jump=960h0m"},
		{name: "too far to be believed", ahead: 500 * day},
		{name: "one voter knows the time", ahead: 40 * day, keepsClock: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			virtual(t, func(t *testing.T) {
				var log testenv.Output
				c := startTestCluster(t, 3, func(cfg *Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
				put(t, c.leader(), "a")
				c.converge()
				var kept *testNode
				if tc.keepsClock {
					kept = c.nodes[0]
				}
				c.reboot(kept, tc.ahead, tc.ahead, tc.ahead)
				put(t, c.leader(), "b")

				var got string
				for line := range strings.Lines(log.String()) {
					if strings.Contains(line, "cluster time jumped forward") {
						got = line
					}
				}
				if tc.level == "" {
					if got != "" {
						t.Errorf("logged %s", got)
					}
					return
				}
				if !strings.Contains(got, "level="+tc.level) || !strings.Contains(got, tc.jump) {
					t.Errorf("logged %q, want level %s and %s", got, tc.level, tc.jump)
				}
			})
		})
	}
}
