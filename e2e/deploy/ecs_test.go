//go:build deploy

package deploy

import (
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/s3test"
)

// TestDeployECS follows docs/aws.md with the commands and variables of ecs.yaml. The stacks share one S3 server.
func TestDeployECS(t *testing.T) {
	t.Parallel()
	s3 := s3test.Start(t)
	for name, test := range map[string]func(*testing.T, *s3test.Server){
		"all tasks stop":              testAllTasksStop,
		"all tasks crash":             testAllTasksCrash,
		"scale to zero":               testScaleToZero,
		"all disks are lost":          testAllDisksAreLost,
		"a drill in a new stack":      testRestoreIntoANewStack,
		"updates":                     testUpdates,
		"TLS":                         testTLS,
		"a new shard":                 testNewShard,
		"alarms for memory and nodes": testAlarmsForMemoryAndNodes,
		"alarm for backups":           testAlarmForBackups,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, s3)
		})
	}
}

// ECS takes tasks out of DNS before it stops them, so their replacements find only each other.
func testAllTasksStop(t *testing.T, s3 *s3test.Server) {
	p := newPlatform(t, s3, nil)
	old := p.startCluster()
	_, client := p.startSidecar()
	load := countCalls(t, client)
	defer load.Stop()
	p.publish(nil)
	signalStop(old)
	live := p.startCluster()
	p.awaitHandover(old)
	awaitVotes(live)
	load.AwaitProgress()
}

// The restart policy runs the same command on the same disk.
func testAllTasksCrash(t *testing.T, s3 *s3test.Server) {
	p := newPlatform(t, s3, nil)
	live := p.startCluster()
	_, client := p.startSidecar()
	framework.WantReply(t, client, "1", "INCR", "calls")
	for _, tk := range live {
		tk.Kill()
	}
	for _, tk := range live {
		tk.Process = tk.container.start(tk.Host)
	}
	p.awaitHealthy(live)
	if got := readCount(t, client); got != 1 {
		t.Errorf("the count is %d, want 1", got)
	}
}

// A stack without backups, as in 0.7.0, gets them, and then a new password, under load.
func testUpdates(t *testing.T, s3 *s3test.Server) {
	p := newPlatform(t, s3, nil)
	p.node.Environment = nil
	p.admin.start(p.adminHost)
	live := p.startCluster()
	_, client := p.startSidecar()
	load := countCalls(t, client)
	defer load.Stop()

	p.update(values{"RotationArn": "pw\nnew", "FeatureLevel": "8"})
	live = p.replaceAll(live)
	live[0].AwaitLog("holding the feature level")
	framework.Eventually(t, time.Minute, "the cluster makes backups", func() bool { return countBackups(live) > 0 })
	load.AwaitProgress()
	load.Stop()
	moved := hubClient(p.LAN, "6380", "new")
	framework.WantReply(t, moved, "1", "DEL", "calls")
	load = countCalls(t, moved)
	defer load.Stop()

	p.update(values{"RotationArn": "", "Password": "new", "FeatureLevel": ""})
	live = p.replaceAll(live)
	load.AwaitProgress()
	if err := hubClient(p.LAN, "6380", "pw").Get(t.Context(), "calls").Err(); framework.ErrorCode(err) != "WRONGPASS" {
		t.Errorf("the old password got %v", err)
	}
	if strings.Contains(live[0].Out.String(), "holding the feature level") {
		t.Error("the feature level is still held")
	}
}

func tlsParameters(t *testing.T) values {
	certFile, keyFile := selfSigned(t, "DNS:"+nodesName)
	cert := framework.ReadText(t, certFile)
	return values{"TlsCertArn": cert, "TlsKeyArn": framework.ReadText(t, keyFile), "TlsCaArn": cert}
}

// A stack starts with TLS, and replaces its tasks under load.
func testTLS(t *testing.T, s3 *s3test.Server) {
	p := newPlatform(t, s3, tlsParameters(t))
	live := p.startCluster()
	if out, err := p.Hub.CLI("health --addr " + live[0].IP); err == nil {
		t.Errorf("a client without TLS got %s", out)
	}
	_, client := p.startSidecar()
	load := countCalls(t, client)
	defer load.Stop()
	p.replaceAll(live)
	load.AwaitProgress()
}
