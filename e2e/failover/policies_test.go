//go:build e2e

package failover

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

func TestPoliciesInACluster(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 3, "")
	urls := c.EnableHTTP()
	for _, nd := range c.Nodes {
		nd.Args = append(nd.Args, "--snapshot-every", "20")
	}
	c.StartAll()
	var b strings.Builder
	for b.WriteString(framework.SamplePolicies + "lists.padding = [\n"); b.Len() < 1<<20; {
		fmt.Fprintf(&b, "\"customer-%050d\",\n", b.Len())
	}
	document, nd := b.String()+"]\n", c.Others(c.Leader())[0]
	nd.Client.Expect("1", "RL.POLICY SET", document)
	nd.Client.Expect("OK", "RL.POLICY OVERRIDE api user user=vip LIMITS log:50/1d TTL 1d")
	nd.Client.Expect("[1 10 6 ", "RL.CHECK sms COST 4 HOLD message 1h")
	nd.Client.Expect("[1 ", "RL.RESERVE job 1h 1 jobs concurrent:1")
	nd.Client.Expect("lib", "FUNCTION LOAD", "#!lua name=lib\nredis.register_function('f', function() return 'loaded' end)")
	checkPolicyVisibility(t, c, nd, urls[nd])

	configured := func() {
		t.Helper()
		nd.Client.Expect(document, "RL.POLICY GET")
		nd.Client.Expect("loaded", "FCALL f 0")
		nd.Client.Expect("[1 50 ", "RL.CHECK api user=vip PEEK")
	}
	intact := func() {
		t.Helper()
		configured()
		nd.Client.Expect("[0 2 0 ", "RL.CHECK api user=mallory")
		nd.Client.Expect("[0 10 6 ", "RL.CHECK sms COST 7")
		nd.Client.Expect("[0 ", "RL.RESERVE other 1h 1 jobs concurrent:1")
		nd.Client.Expect("1", "RL.RENEW message 1h")
	}

	t.Log("without a quorum")
	c.AwaitSameHash(c.Nodes...)
	for _, other := range c.Others(nd) {
		other.Kill()
	}
	nd.Client.Expect("CLUSTERDOWN", "RL.CHECK api user=new")
	for _, local := range []string{"[1 2 1 ", "[1 2 0 ", "[0 2 0 "} { // a third of the limit
		nd.Client.Expect("[1 * degraded", "RL.CHECK open")
		nd.Client.Expect(local+"* degraded", "RL.CHECK local")
	}
	framework.AwaitHTTP(t, urls[nd]+"/metrics", 200, "\nlimitd_policy_degraded_total{policy=\"open\"} 3\n")
	if _, body := framework.Fetch(urls[nd] + "/metrics"); !regexp.MustCompile(`policy="api",result="error"} [1-9]`).MatchString(body) {
		t.Error("the failed check is not counted")
	}

	t.Log("after a restart")
	nd.Kill()
	c.StartAll()
	intact()

	t.Log("on a new leader that has the state from a snapshot")
	for i := range 100 {
		nd.Client.Expect("[1 ", "RL.TAKE", i, "100/1s")
	}
	for _, member := range c.Nodes {
		framework.Eventually(t, time.Minute, "a snapshot", func() bool { return member.Client.Do(t.Context(), "RL.SNAPSHOT", "SAVE").Err() == nil })
	}
	trace := filepath.Join(t.TempDir(), "trace")
	nd = c.NewJoiner("n4", nd, "--trace", trace)
	c.Start(nd)
	c.AwaitVoters(time.Minute, c.Nodes...)
	framework.Eventually(t, time.Minute, "n4 installs a snapshot", func() bool { return strings.Contains(framework.ReadText(t, trace), `"kind":"restored"`) })
	c.MakeLeader(nd)
	intact()

	t.Log("after backup and restore")
	backup := filepath.Join(t.TempDir(), "backup")
	if _, stderr, code := framework.RunCLI(t, "snapshot", "save", "--addr", nd.Addr, "--output", backup); code != 0 {
		t.Fatal(stderr)
	}
	for _, member := range c.Nodes {
		member.Kill()
	}
	c = framework.NewCluster(t, 1, "")
	nd = c.Nodes[0]
	if _, stderr, code := framework.RunCLI(t, "snapshot", "restore", backup, "--data-dir", nd.DataDir, "--node", nd.ID, "--config", c.ConfigFile); code != 0 {
		t.Fatal(stderr)
	}
	c.StartAll()
	intact()
	nd.Client.Expect("", "RL.COMMIT message COST 1")
	nd.Client.Expect("[0 10 9 ", "RL.CHECK sms COST 10")

	t.Log("after FLUSHALL, which clears counters and holds")
	nd.Client.Expect("OK", "FLUSHALL")
	nd.Terminate()
	c.StartAll()
	configured()
	nd.Client.Expect("[1 2 1 ", "RL.CHECK api user=mallory ID c")
	nd.Client.Expect("0", "RL.RENEW job 1h")
}

// checkPolicyVisibility uses up the limit of one user, and reads RL.TOP and the metrics.
func checkPolicyVisibility(t *testing.T, c *framework.Cluster, nd *framework.Node, url string) {
	nd.Client.Expect("[1 2 1 ", "RL.CHECK api user=mallory ID a")
	nd.Client.Expect("[1 2 0 ", "RL.CHECK api user=mallory ID b")
	nd.Client.Expect("[0 10 6 * budget", "RL.CHECK sms COST 7")
	c.AwaitSameHash(c.Nodes...)
	nd.Client.Expect("ERR attribute user", "RL.CHECK api")
	nd.Client.Expect("ERR unknown policy", "RL.CHECK mallory")
	for i, member := range append(c.Others(nd), nd) {
		for range 1 << i {
			member.Client.Expect("[0 ", "RL.CHECK api user=mallory")
		}
	}
	for _, member := range c.Nodes {
		framework.Eventually(t, time.Minute, "RL.TOP has the denials of all nodes", func() bool {
			return strings.Contains(fmt.Sprint(member.Client.Do(t.Context(), "RL.TOP", "api").Val()), "key user=mallory denied 7 policy api rule user")
		})
	}
	_, body := framework.Fetch(url + "/metrics")
	for _, want := range []string{
		`policy_version 1`,
		`policy_checks_total{policy="api",result="allowed"} 2`,
		`policy_checks_total{policy="api",result="denied"} 4`,
		`policy_checks_total{policy="api",result="invalid"} 1`,
		`policy_decisions_total{policy="api",result="denied",rule="user"} 4`,
		`policy_decisions_total{policy="api",result="shadow",rule="trial"} 1`,
		`budget_remaining{budget="sms",limit="log:10/1d"} 6`,
		`budget_capacity{budget="sms",limit="log:10/1d"} 10`,
		`budget_exhausted_total{budget="sms"} 1`,
	} {
		if !strings.Contains(body, "\nlimitd_"+want+"\n") {
			t.Errorf("the metrics lack %s", want)
		}
	}
	if leak := regexp.MustCompile(`.*\{.*(mallory|vip|message|job).*`).FindString(body); leak != "" {
		t.Errorf("a label has a caller's text: %s", leak)
	}
}
