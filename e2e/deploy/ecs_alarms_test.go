//go:build deploy

package deploy

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/s3test"
	"limitd/internal/base/logging"
	"limitd/internal/base/peertls"
	"limitd/internal/testutil/loadgen"
)

// nextPeriod returns what the tasks log from now until each that runs has logged its status.
func (p *platform) nextPeriod() (log string) {
	var offsets []int
	for _, tk := range p.tasks {
		offsets = append(offsets, len(tk.Out.String()))
	}
	for i, tk := range p.tasks {
		framework.Eventually(p.T, time.Minute, tk.IP+" logs its status", func() bool {
			return !tk.Running() || strings.Contains(tk.Out.String()[offsets[i]:], `"msg":"status"`)
		})
		log += tk.Out.String()[offsets[i]:]
	}
	return log
}

// awaitAlarms waits for two periods in a row that raise exactly these alarms.
func (p *platform) awaitAlarms(want ...string) {
	p.T.Helper()
	end := time.Now().Add(time.Minute)
	for periods := 0; periods < 2; {
		log := p.nextPeriod()
		switch got := p.stack.alarms(p.T, log); {
		case slices.Equal(got, want):
			periods++
		case time.Now().After(end):
			p.T.Fatalf("the alarms are %q, want %q, from:\n%s", got, want, log)
		default:
			periods = 0
		}
	}
}

// hasRaised reports whether all that the tasks have logged would raise an alarm, if it fell into one period.
func (p *platform) hasRaised(alarm string) bool {
	return slices.Contains(p.stack.alarms(p.T, p.wholeLog()), alarm)
}

func (p *platform) wholeLog() (log string) {
	for _, tk := range p.tasks {
		log += tk.Out.String()
	}
	return log
}

// awaitMetric waits until a task has logged a value of at least that size.
func (p *platform) awaitMetric(name string, least float64) {
	framework.Eventually(p.T, time.Minute, fmt.Sprint(name, " reaches ", least), func() bool {
		return slices.Max(append(p.stack.samples(p.T, "limitd/limitd", name, p.wholeLog()), 0)) >= least
	})
}

func testAlarmsForMemoryAndNodes(t *testing.T, s3 *s3test.Server) {
	p := newPlatform(t, s3, values{"Flags": "--status-every=1s"})
	// This stands in for the container's limit.
	p.node.Environment = append(p.node.Environment, ecsVariable{Name: "LIMITD_LIMITS_MAX_MEMORY", Value: "16MiB"})
	live := p.startCluster()
	_, client := p.startSidecar()
	p.awaitAlarms()

	var err error
	for i := 0; i < 1000 && err == nil; i++ {
		err = client.Set(t.Context(), fmt.Sprint("key", i), strings.Repeat("x", 60000), 0).Err()
	}
	if framework.ErrorCode(err) != "OOM" {
		t.Fatalf("filling the memory ended with %v", err)
	}
	p.awaitAlarms("MemoryAlarm")
	p.awaitMetric("calls", 10)
	var refused loadgen.Group
	defer refused.Stop()
	refused.Loop(50*time.Millisecond, func(n int) { client.Set(t.Context(), fmt.Sprint("more", n), strings.Repeat("x", 60000), 0) })
	p.awaitAlarms("CallsAlarm", "MemoryAlarm")
	refused.Stop()
	framework.WantReply(t, client, "OK", "FLUSHALL")
	p.awaitAlarms()

	for _, step := range []struct {
		arguments string
		alarms    []string
	}{{"-12s", []string{"ClockAlarm"}}, {"--sync", nil}} {
		if out, err := p.admin.run(p.adminHost, "cluster", "calendar", step.arguments); err != nil {
			t.Fatal(err, out)
		}
		p.awaitAlarms(step.alarms...)
	}

	live[0].die()
	p.awaitAlarms("VotersAlarm")
	live[1].die()
	p.awaitAlarms("BackupAlarm", "NoLeaderAlarm", "VotersAlarm")
	live[2].die()
	p.awaitAlarms("BackupAlarm", "MemoryAlarm", "NoLeaderAlarm", "VotersAlarm")
	p.publish(p.launch(nil))
	p.awaitAlarms("BackupAlarm", "NoLeaderAlarm", "VotersAlarm")
	if p.hasRaised("LogAlarm") {
		t.Error("dead nodes have their own alarms, and should log no error")
	}
}

// A replacement that cannot join neither raises an alarm nor hides one.
func testAlarmForBackups(t *testing.T, s3 *s3test.Server) {
	p := newPlatform(t, s3, values{"Flags": "--status-every=1s --backup-every=10s", "BackupAlarmSeconds": "20"})
	live := p.startCluster()
	p.update(values{"ClusterSecret": peertls.NewSecret()})
	waiting := p.launch(live[1:])[0]
	p.awaitAlarms()
	p.s3Refuses.Store(true)
	p.awaitAlarms("BackupAlarm")
	if !p.hasRaised("LogAlarm") {
		t.Error("the failed backups have raised no LogAlarm")
	}
	p.s3Refuses.Store(false)
	p.awaitAlarms()
	if !waiting.Running() || p.healthy(waiting) {
		t.Error("the replacement does not wait")
	}
}

func TestDeployLogAlarmReadsBothFormats(t *testing.T) {
	t.Parallel()
	s := readStack(t, "ecs.yaml", nil)
	for _, format := range []string{"text", "json"} {
		for _, level := range []slog.Level{slog.LevelWarn, slog.LevelError} {
			var log strings.Builder
			logging.New(&log, format, level).Log(t.Context(), level, "fatal error; stopping node")
			if raised := slices.Contains(s.alarms(t, log.String()), "LogAlarm"); raised != (level == slog.LevelError) {
				t.Errorf("LogAlarm is %v for %s", raised, &log)
			}
		}
	}
}
