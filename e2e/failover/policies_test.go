//go:build e2e

package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

func TestPoliciesInACluster(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "")
	urls := c.withHTTP()
	for _, nd := range c.nodes {
		nd.args = append(nd.args, "--snapshot-every", "20")
	}
	c.startAll()
	var b strings.Builder
	for b.WriteString(clusterPolicies + "lists.padding = [\n"); b.Len() < 1<<20; {
		fmt.Fprintf(&b, "\"customer-%050d\",\n", b.Len())
	}
	document, nd := b.String()+"]\n", c.others(c.leader())[0]
	nd.r.replies("1", "RL.POLICY SET", document)
	nd.r.replies("OK", "RL.POLICY OVERRIDE api user user=vip LIMITS log:50/1d TTL 1d")
	nd.r.replies("[1 10 6 ", "RL.CHECK sms COST 4 HOLD message 1h")
	nd.r.replies("[1 ", "RL.RESERVE job 1h 1 jobs concurrent:1")
	c.checkPolicyVisibility(t, nd, urls[nd])

	configured := func() {
		t.Helper()
		nd.r.replies(document, "RL.POLICY GET")
		nd.r.replies("[1 50 ", "RL.CHECK api user=vip PEEK")
	}
	intact := func() {
		t.Helper()
		configured()
		nd.r.replies("[0 2 0 ", "RL.CHECK api user=mallory")
		nd.r.replies("[0 10 6 ", "RL.CHECK sms COST 7")
		nd.r.replies("[0 ", "RL.RESERVE other 1h 1 jobs concurrent:1")
		nd.r.replies("1", "RL.RENEW message 1h")
	}

	t.Log("without a quorum")
	c.awaitSameHash(c.nodes...)
	for _, other := range c.others(nd) {
		other.kill()
	}
	nd.r.replies("CLUSTERDOWN", "RL.CHECK api user=new")
	for _, local := range []string{"[1 2 1 ", "[1 2 0 ", "[0 2 0 "} { // a third of the limit
		nd.r.replies("[1 * degraded", "RL.CHECK open")
		nd.r.replies(local+"* degraded", "RL.CHECK local")
	}
	awaitHTTP(t, urls[nd]+"/metrics", 200, "\nlimitd_policy_degraded_total{policy=\"open\"} 3\n")
	if _, body := fetch(urls[nd] + "/metrics"); !regexp.MustCompile(`policy="api",result="error"} [1-9]`).MatchString(body) {
		t.Error("the failed check is not counted")
	}

	t.Log("after a restart")
	nd.kill()
	c.startAll()
	intact()

	t.Log("on a new leader that has the state from a snapshot")
	for i := range 100 {
		nd.r.replies("[1 ", "RL.TAKE", i, "100/1s")
	}
	for _, member := range c.nodes {
		eventually(t, time.Minute, "a snapshot", func() bool { return member.r.Do(t.Context(), "RL.SNAPSHOT", "SAVE").Err() == nil })
	}
	trace := filepath.Join(t.TempDir(), "trace")
	nd = c.newcomer("n4", nd, "--trace", trace)
	c.start(nd)
	c.awaitVoters(time.Minute, c.nodes...)
	eventually(t, time.Minute, "n4 installs a snapshot", func() bool { return strings.Contains(readText(t, trace), `"kind":"restored"`) })
	c.makeLeader(nd)
	intact()

	t.Log("after backup and restore")
	backup := filepath.Join(t.TempDir(), "backup")
	if _, stderr, code := limitd(t, "snapshot", "save", "--addr", nd.resp, "--output", backup); code != 0 {
		t.Fatal(stderr)
	}
	for _, member := range c.nodes {
		member.kill()
	}
	c = newCluster(t, 1, "")
	nd = c.nodes[0]
	if _, stderr, code := limitd(t, "snapshot", "restore", backup, "--data-dir", nd.data, "--node", nd.id, "--config", c.file); code != 0 {
		t.Fatal(stderr)
	}
	c.startAll()
	intact()
	nd.r.replies("", "RL.COMMIT message COST 1")
	nd.r.replies("[0 10 9 ", "RL.CHECK sms COST 10")

	t.Log("after FLUSHALL, which clears counters and holds")
	nd.r.replies("OK", "FLUSHALL")
	nd.terminate()
	c.startAll()
	configured()
	nd.r.replies("[1 2 1 ", "RL.CHECK api user=mallory ID c")
	nd.r.replies("0", "RL.RENEW job 1h")
}

// checkPolicyVisibility uses up the limit of one user, and reads RL.TOP and the metrics.
func (c *cluster) checkPolicyVisibility(t *testing.T, nd *node, url string) {
	nd.r.replies("[1 2 1 ", "RL.CHECK api user=mallory ID a")
	nd.r.replies("[1 2 0 ", "RL.CHECK api user=mallory ID b")
	nd.r.replies("[0 10 6 * budget", "RL.CHECK sms COST 7")
	c.awaitSameHash(c.nodes...)
	nd.r.replies("ERR attribute user", "RL.CHECK api")
	nd.r.replies("ERR unknown policy", "RL.CHECK mallory")
	for i, member := range append(c.others(nd), nd) {
		for range 1 << i {
			member.r.replies("[0 ", "RL.CHECK api user=mallory")
		}
	}
	for _, member := range c.nodes {
		eventually(t, time.Minute, "RL.TOP has the denials of all nodes", func() bool {
			return strings.Contains(fmt.Sprint(member.r.Do(t.Context(), "RL.TOP", "api").Val()), "key user=mallory denied 7 policy api rule user")
		})
	}
	_, body := fetch(url + "/metrics")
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
