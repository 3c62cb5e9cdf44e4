//go:build deploy

package deploy

import (
	"context"
	"regexp"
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

// startAdmin runs the line of the manual that begins with "admin" and a text.
func (p *platform) startAdmin(text string) *framework.Process {
	line := regexp.MustCompile(`(?m)^    admin (` + text + `.*)`).FindStringSubmatch(framework.ReadText(p.T, "../../docs/aws.md"))
	if line == nil {
		p.T.Fatalf("docs/aws.md has no admin %s", text)
	}
	override := p.admin
	override.Command = strings.Fields(strings.ReplaceAll(line[1], `"$backups"`, p.stack.Outputs["Backups"].Value))
	return override.start(p.adminHost)
}

// restore starts the admin task, and then three nodes.
func (p *platform) restore() []*task {
	admin := p.startAdmin("cluster init --timeout=15m")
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
		framework.Eventually(t, time.Minute, "a backup", func() bool { return countBackups(live) > 0 })
		if check := p.startAdmin("snapshot inspect"); check.Wait(time.Minute) != 0 || !strings.Contains(check.Out.String(), "s old)") {
			t.Fatal("the check before the stop does not give the backup's age")
		}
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
	replies := wait()
	p.startAdmin("cluster init --timeout=2m").AwaitLog("the cluster has started")
	p.awaitHealthy(live)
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

// The restore of deploy/aws/README.md, in the worst order: the new nodes run before the admin task does. The copy
// keeps them from starting an empty cluster.
func testRestoreIntoANewStack(t *testing.T, s3 *s3test.Server) {
	first := newPlatform(t, s3, values{"Flags": "--backup-every=10s"})
	old := first.startCluster()
	_, client := first.startSidecar()
	framework.WantReply(t, client, "7", "INCRBY", "calls", 7)
	goal := countBackups(old) + 2
	framework.Eventually(t, time.Minute, "two more backups", func() bool { return countBackups(old) >= goal })

	prefix := t.Name() + "-drill"
	drill := newPlatform(t, s3, values{"Flags": "--backup-every=10s", "BackupPrefix": prefix, "ClusterSecret": peertls.NewSecret()})
	newest := slices.Max(s3.Backups(t.Name()))
	s3.Write(prefix+"/"+newest, s3.Read(t.Name()+"/"+newest))
	live := drill.launch(nil)
	drill.publish(live)
	for _, tk := range live {
		tk.AwaitLog("has backups")
	}
	if out, err := drill.admin.run(drill.adminHost, "cluster", "init", "--from="+drill.stack.Outputs["Backups"].Value+"/"+newest); err != nil {
		t.Fatal(err, out)
	}
	_, copied := drill.startSidecar()
	if got := readCount(t, copied); got != 7 {
		t.Errorf("the restored count is %d, want 7", got)
	}
	framework.Eventually(t, time.Minute, "the new stack's backups", func() bool { return countBackups(live) >= 3 })
	for _, tk := range slices.Concat(old, live) {
		if strings.Contains(tk.Out.String(), "level=ERROR") {
			t.Errorf("%s has logged an error", tk.IP)
		}
	}
}
