//go:build deploy

package deploy

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/e2e/framework/s3test"
	"limitd/internal/base/peertls"
)

func (p *platform) scaleToZero(live []*task) {
	p.publish(nil)
	signalStop(live)
	p.awaitStopped(live)
}

// restore starts the admin task, and then three nodes.
func (p *platform) restore() []*task {
	override := p.admin
	override.Command = []string{"cluster", "init", "--timeout=15m", "--from=" + p.stack.Outputs["Backups"].Value}
	admin := override.start(p.adminHost)
	admin.AwaitLog("waiting")
	live := p.startCluster()
	if code := admin.Wait(time.Minute); code != 0 {
		p.T.Fatalf("the restore exited with code %d", code)
	}
	return live
}

func countBackups(tasks []*task) (n int) {
	for _, tk := range tasks {
		n += strings.Count(tk.Out.String(), "uploaded a backup")
	}
	return n
}

// readCount returns the key "calls", once the proxy has found the cluster.
func readCount(t *testing.T, client *redis.Client) (count int64) {
	framework.Eventually(t, time.Minute, "the proxy answers", func() bool {
		var err error
		count, err = client.IncrBy(t.Context(), "calls", 0).Result()
		return err == nil
	})
	return count
}

type acknowledgement struct {
	count int64
	at    time.Time
}

// countUntilOutage increments the key "calls" until a call fails. The result waits for that, and returns the replies.
func countUntilOutage(ctx context.Context, client *redis.Client) func() []acknowledgement {
	var replies []acknowledgement
	var load sync.WaitGroup
	load.Go(func() {
		for ; ; time.Sleep(10 * time.Millisecond) {
			count, err := client.Incr(ctx, "calls").Result()
			if err != nil {
				return
			}
			replies = append(replies, acknowledgement{count, time.Now()})
		}
	})
	return func() []acknowledgement {
		load.Wait()
		return replies
	}
}

// The second outage also turns TLS on.
func testScaleToZero(t *testing.T, s3 *s3test.Server) {
	p := newPlatform(t, s3, values{"Flags": "--stop-timeout=10s"})
	live := p.startCluster()
	proxy, client := p.startSidecar()
	for _, changes := range []values{nil, tlsParameters(t)} {
		wait := countUntilOutage(t.Context(), client)
		p.scaleToZero(live)
		replies := wait()
		if len(replies) < 10 {
			t.Fatalf("the stopping nodes answered only %d calls", len(replies))
		}
		p.update(changes)
		live = p.restore()
		if changes != nil {
			proxy.Kill()
			proxy, client = p.startSidecar()
		}
		// The call that failed may have been counted.
		if got, want := readCount(t, client), replies[len(replies)-1].count; got != want && got != want+1 {
			t.Fatalf("%d calls were acknowledged, and %d restored", want, got)
		}
	}
}

// The stack that follows has a new cluster secret and the retained bucket, as after a deletion.
func testAllDisksAreLost(t *testing.T, s3 *s3test.Server) {
	const interval = 10 * time.Second
	p := newPlatform(t, s3, values{"Flags": "--backup-every " + interval.String()})
	live := p.startCluster()
	_, client := p.startSidecar()
	wait := countUntilOutage(t.Context(), client)
	goal := countBackups(live) + 2
	framework.Eventually(t, time.Minute, "two more backups", func() bool { return countBackups(live) >= goal })
	time.Sleep(time.Second)
	lost := time.Now()
	for _, tk := range live {
		tk.die()
	}

	p.update(values{"BucketExists": "true", "BucketName": s3test.Bucket, "Bucket": "not-created", "ClusterSecret": peertls.NewSecret()})
	live = p.launch(nil)
	p.publish(live)
	for _, tk := range live {
		tk.AwaitLog("has backups")
	}
	if out, err := p.admin.run(p.adminHost, p.admin.Command...); err == nil || !strings.Contains(out, "--from "+p.stack.Outputs["Backups"].Value) {
		t.Fatalf("the admin task's default command must advise a restore: %v\n%s", err, out)
	}
	if slices.ContainsFunc(live, p.healthy) {
		t.Fatal("an empty node is healthy")
	}
	p.scaleToZero(live)
	replies := wait()
	p.restore()
	got := readCount(t, client)
	if got == 0 || got > int64(len(replies))+1 {
		t.Fatalf("%d calls were acknowledged, and %d restored", len(replies), got)
	}
	for _, r := range replies {
		if age := lost.Sub(r.at); r.count > got && age > interval {
			t.Fatalf("call %d is lost, although it was acknowledged %v before the disks went", r.count, age)
		}
	}
}
