package server

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"
)

// unreachableAfter is the silence after which a voter no longer counts as healthy.
const unreachableAfter = 5 * time.Second

// logStatus logs one line of numbers in each interval, until ctx ends. docs/monitoring.md describes them.
func (s *server) logStatus(ctx context.Context, log *slog.Logger, every time.Duration, maxMemory int64) {
	started := time.Now()
	var lastCalls, lastErrors uint64
	for ticks := time.Tick(every); ; {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		}
		st := s.node.Status()
		backupAge := time.Since(started)
		if taken := s.svc.LastBackup(); taken != 0 {
			backupAge = time.Duration(max(st.Time-taken, 0))
		}
		calls, failed := s.countCalls()
		log.Info("status",
			"leader_known", oneIf(st.LeaderID != "" && st.Leaderless == 0),
			"healthy_voters", s.healthyVoters(),
			"critical_zone", oneIf(st.CriticalZone != ""),
			"memory_percent", 100*s.node.FSM().Table().Used()/cmp.Or(maxMemory, 1<<62),
			"backup_age_seconds", int64(backupAge.Seconds()),
			"clock_drift_seconds", st.Drift.Abs().Round(time.Millisecond).Seconds(),
			"calls", calls-min(lastCalls, calls),
			"errors", failed-min(lastErrors, failed))
		lastCalls, lastErrors = calls, failed
	}
}

func (s *server) healthyVoters() (n int) {
	for _, m := range s.node.Nodes() {
		votes := m.Role == "leader" || m.Role == "voter"
		if votes && m.ContactMS >= 0 && m.ContactMS <= unreachableAfter.Milliseconds() {
			n++
		}
	}
	return n
}

// countCalls returns the commands and requests so far, and those that have failed through no fault of the caller.
func (s *server) countCalls() (calls, failed uint64) {
	for name, command := range s.svc.Metrics.AllCommands() {
		if slices.Contains([]string{"rl.link", "rl.probe", "rl.run", "rl.batch", "rl.resume"}, name) {
			continue // these are the proxies' own
		}
		_, n := command.Spread()
		calls += n
	}
	codes := s.svc.Metrics.ErrorCodes()
	for _, code := range []string{"BUSY", "CLUSTERDOWN", "INDOUBT", "LOADING", "OOM", "TRYAGAIN"} {
		failed += codes[code]
	}
	return calls, failed
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}
