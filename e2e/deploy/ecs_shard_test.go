//go:build deploy

package deploy

import (
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/s3test"
	"limitd/internal/base/peertls"
	"limitd/internal/testutil/testcert"
)

func TestDeployCloudFormationShard(t *testing.T) {
	t.Parallel()
	s := readStack(t, "ecs.yaml", values{"FirstShardPassword": "first", "FirstShardClientGroup": "sg-first"})
	if !s.Resources["ExecutionRole"].allows("secretsmanager:GetSecretValue", "first") {
		t.Error("ECS cannot read the first shard's password")
	}
	for _, rule := range s.Resources["NodeGroup"].Properties.Ingress {
		if rule.Source != "sg-first" {
			t.Errorf("the nodes admit %s, and not the first shard's clients", rule.Source)
		}
	}
	// The admin task runs with the service's groups, and calls all shards.
	if groups := s.Resources["Service"].Properties.Network["AwsvpcConfiguration"].Groups; !slices.Contains(groups, "sg-first") {
		t.Errorf("the service has only the groups %q", groups)
	}
	if s.Outputs["Password"].Value != "first" || s.Outputs["ClientGroup"].Value != "sg-first" {
		t.Errorf("the outputs are %v", s.Outputs)
	}
}

// A second stack becomes shard 1, and is then restored from its bucket. Each certificate has only its own stack's name.
func testNewShard(t *testing.T, s3 *s3test.Server) {
	const secondName, movingKey = "nodes.limitd-b.internal", "{a}"
	ca := testcert.NewCA(t.TempDir(), "ca")
	tlsFor := func(name string) values {
		cert := ca.Issue(name, time.Now().Add(time.Hour), name)
		return values{"TlsCertArn": framework.ReadText(t, cert.CertFile), "TlsKeyArn": framework.ReadText(t, cert.KeyFile), "TlsCaArn": framework.ReadText(t, ca.CertFile)}
	}
	p := newPlatform(t, s3, tlsFor(nodesName))
	awaitVotes(p.startCluster())
	firstAdmin, firstHost := p.admin, p.adminHost
	admin := func(command string) {
		t.Helper()
		if out, err := firstAdmin.run(firstHost, strings.Fields(command)...); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	admin("shard enable")
	p.update(values{"ProxyMode": "sharded"})
	_, client := p.startSidecar()
	if err := client.ClusterShards(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	framework.WantReply(t, client, "1", "INCR", movingKey)

	p.update(tlsFor(secondName))
	p.update(values{
		"AWS::StackName":        "limitd-b",
		"BackupPrefix":          t.Name() + "-b",
		"ClusterSecret":         peertls.NewSecret(),
		"Password":              "not-created",
		"FirstShardPassword":    p.stack.Outputs["Password"].Value,
		"FirstShardClientGroup": p.stack.Outputs["ClientGroup"].Value,
		"Flags":                 "--stop-timeout=10s",
	})
	if slices.Contains(p.node.env(), "LIMITD_INIT_ONCE=true") {
		t.Fatal("the new shard would start a cluster by itself")
	}
	live := p.launch(nil)
	p.publish(live)
	admin("shard split --to=" + secondName)
	p.awaitHealthy(live)
	second := hubClient(p.LAN, "6381", "pw")
	framework.WantReply(t, second, "2", "INCR", movingKey)

	p.scaleToZero(live)
	p.adminHost = p.Add("admin-b.test")
	p.serveS3(p.adminHost, "AdminTask")
	p.restore()
	admin("shard repair --shards=2")
	framework.Eventually(t, time.Minute, "the restored shard has the count", func() bool { return second.Get(t.Context(), movingKey).Val() == "2" })
}
