//go:build deploy

package deploy

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
	"limitd/internal/testutil/testenv"
)

// dashboardQueries returns the queries of panels and variables, as Grafana would expand them.
func dashboardQueries(t *testing.T) (queries []string) {
	var d struct {
		Templating struct {
			List []struct{ Type, Query string }
		}
		Panels []struct{ Targets []struct{ Expr string } }
	}
	text := strings.NewReplacer("$job", "limitd", "$proxies", "limitd-proxy", "$instance", ".*", "$__rate_interval", "5m").Replace(framework.ReadText(t, pages.MonitoringDir+"dashboard.json"))
	if err := json.Unmarshal([]byte(text), &d); err != nil || len(d.Panels) == 0 {
		t.Fatalf("dashboard.json: %d panels, %v", len(d.Panels), err)
	}
	for _, v := range d.Templating.List {
		if v.Type == "query" {
			queries = append(queries, regexp.MustCompile(`^label_values\((.*), (\w+)\)$`).ReplaceAllString(v.Query, `$1 and {$2!=""}`))
		}
	}
	for _, p := range d.Panels {
		for _, target := range p.Targets {
			queries = append(queries, target.Expr)
		}
	}
	return queries
}

// Prometheus runs with the configuration in docs/monitoring.md.
func TestDeployMonitoring(t *testing.T) {
	t.Parallel()
	framework.MustRun(t, pages.MonitoringDir, "promtool", "test", "rules", "alerts_test.yml")
	cert, key := selfSigned(t, "IP:127.0.0.1")
	c := framework.NewCluster(t, 3, fmt.Sprintf(`requirepass = "admin"
tls = {cert = %[1]q, key = %[2]q}
peers = {ca = %[1]q, cert = %[1]q, key = %[2]q}
user = [{name = "metrics", password = "pw", commands = ["read"]}]`, cert, key)+framework.NewReceiver(t, nil).Config("billing"))
	rules, _ := filepath.Abs(pages.MonitoringDir)
	local := []string{"/usr/share/limitd", rules, "/etc/prometheus/limitd-ca.pem", cert, "/etc/prometheus", c.Dir, "15s", "1s", "# params", "params"}
	for nd, url := range c.EnableHTTP() {
		local = append(local, nd.ID+".example.com:8380", strings.TrimPrefix(url, "http://"))
		c.Start(nd)
	}
	ports := framework.ReservePorts(t, 2)
	proxy, proxyHTTP := framework.Addr(ports[0]), framework.Addr(ports[1])
	framework.Launch(t, c.Dir, "proxy", "proxy", "--addr", c.Nodes[0].Addr, "--cacert", cert, "--listen", proxy, "--http-listen", proxyHTTP)
	local = append(local, "app1.example.com:8379", proxyHTTP)
	_, config, _ := strings.Cut(framework.ReadText(t, "../../docs/monitoring.md"), "```yaml\n")
	config, _, _ = strings.Cut(config, "```")
	config = strings.NewReplacer(local...).Replace(config) + "global: {evaluation_interval: 1s}\n"
	if strings.Count(config, "127.0.0.1:") != 4 {
		t.Fatalf("the targets are not the test's nodes and proxy:\n%s", config)
	}
	for name, text := range map[string]string{"prometheus.yml": config, "limitd-password": "pw"} {
		if err := os.WriteFile(filepath.Join(c.Dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	web := framework.Addr(framework.ReservePorts(t, 1)[0])
	framework.LaunchProgram(t, testenv.Program(t, "prometheus"), nil, c.Dir, "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", "--web.listen-address="+web)
	number := regexp.MustCompile(`"value":\[[\d.]+,"-?\d`) // not NaN
	run := func(args ...string) bool {
		_, _, code := framework.RunCLI(t, append(args, "--addr", c.Nodes[0].Addr, "--cacert", cert, "--password", "admin")...)
		return code == 0
	}
	policies := framework.TempFile(t, "policies.toml", framework.SamplePolicies)
	framework.Eventually(t, time.Minute, "the policies are applied", func() bool { return run("policy", "apply", policies) })
	script := []string{"-u", "rediss://default:admin@" + c.Nodes[0].Addr, "--cacert", cert, "EVAL", "return redis.call('incr', 'n') and 'ran'", "0"}
	framework.Eventually(t, time.Minute, "a script runs", func() bool { return strings.Contains(framework.MustRun(t, c.Dir, "redis-cli", script...), "ran") })
	await := func(queries ...string) {
		t.Helper()
		for _, q := range queries {
			framework.Eventually(t, time.Minute, "a result of "+q, func() bool {
				if _, body := framework.Fetch("http://" + web + "/api/v1/query?query=" + url.QueryEscape(q)); number.MatchString(body) {
					return true
				}
				run("take", "k", "1000/1s")
				run("check", "sms")
				time.Sleep(200 * time.Millisecond)
				return false
			})
		}
	}
	await("sum(limitd_ready) == 3", "sum(limitd_raft_is_leader) == 1", "limitd_raft_unreachable_members == 0",
		"count(limitd_certificate_expiry_timestamp_seconds - time() > 86400 < 2 * 86400) == 6")
	await("limitd_proxy_can_resend == 1")
	framework.MustRun(t, c.Dir, "redis-cli", "-u", "redis://default:admin@"+proxy, "INCR", "n")
	await(dashboardQueries(t)...)
	for _, r := range pages.AlertRules(t) {
		if strings.HasPrefix(r.Alert, "LimitdSDK") { // applications export these
			continue
		}
		if r.Alert == "LimitdShardBlocked" { // only a shard exports its metric, which the suite shards checks
			continue
		}
		await(regexp.MustCompile(`limitd_\w+(\{.*?\})?`).FindAllString(r.Expr, -1)...)
	}
	for _, h := range []string{"limitd_fsync_duration_seconds", "limitd_request_duration_seconds"} { // sums and buckets have one unit
		await(fmt.Sprintf("%[1]s_sum / %[1]s_count > 0 <= histogram_quantile(1, %[1]s_bucket) >= histogram_quantile(1e-9, %[1]s_bucket)", h))
	}

	await(`ALERTS{alertname="LimitdCertificateExpiring"}`, `absent(ALERTS{alertname=~"Limitd(NodeDown|NotReady|Unavailable|MemberUnreachable)"})`)
	await(`ALERTS{alertname="LimitdHighDenialShare",policy="sms"}`, `ALERTS{alertname="LimitdBudgetLow",budget="sms"}`)
	await(`ALERTS{alertname="LimitdBackupMissing"}`, "count by (cluster_id) (limitd_cluster_info) == 3")
	framework.Eventually(t, time.Minute, "a backup", func() bool { return run("backup", "--dir", c.Dir, "--keep", "1", "--confirm") })
	await(`absent(ALERTS{alertname=~"Limitd(Backup.*|ClusterIDChanged)"})`)
	c.Nodes[2].Kill()
	await(`ALERTS{alertname="LimitdNodeDown"}`, `ALERTS{alertname="LimitdMemberUnreachable"}`)
	c.Nodes[1].Kill()
	await(`ALERTS{alertname="LimitdNotReady"}`, `ALERTS{alertname="LimitdUnavailable"}`, `ALERTS{alertname="LimitdPolicyErrors"}`)
}
