//go:build deploy

package e2e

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

	"limitd/internal/testutil/testenv"
)

// selfSigned writes a certificate that is its own CA and is valid for two days.
func selfSigned(t *testing.T, names string) (cert, key string) {
	dir := t.TempDir()
	toolOutput(t, dir, "openssl", strings.Fields("req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=limitd -out cert -keyout key -addext subjectAltName="+names)...)
	return dir + "/cert", dir + "/key"
}

// dashboardQueries returns the queries of panels and variables, as Grafana would expand them.
func dashboardQueries(t *testing.T) (queries []string) {
	var d struct {
		Templating struct {
			List []struct{ Type, Query string }
		}
		Panels []struct{ Targets []struct{ Expr string } }
	}
	text := strings.NewReplacer("$job", "limitd", "$instance", ".*", "$__rate_interval", "5m").Replace(readText(t, monitoringDir+"dashboard.json"))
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
	toolOutput(t, monitoringDir, "promtool", "test", "rules", "alerts_test.yml")
	cert, key := selfSigned(t, "IP:127.0.0.1")
	c := newCluster(t, 3, fmt.Sprintf(`requirepass = "admin"
tls = {cert = %[1]q, key = %[2]q}
peers = {ca = %[1]q, cert = %[1]q, key = %[2]q}
user = [{name = "metrics", password = "pw", commands = ["read"]}]`, cert, key)+newReceiver(t, nil).table("billing"))
	rules, _ := filepath.Abs(monitoringDir)
	local := []string{"/usr/share/limitd", rules, "/etc/prometheus/limitd-ca.pem", cert, "/etc/prometheus", c.dir, "15s", "1s", "# params", "params"}
	for nd, url := range c.withHTTP() {
		local = append(local, nd.id+".example.com:8380", strings.TrimPrefix(url, "http://"))
		c.start(nd)
	}
	_, config, _ := strings.Cut(readText(t, "../docs/monitoring.md"), "```yaml\n")
	config, _, _ = strings.Cut(config, "```")
	config = strings.NewReplacer(local...).Replace(config) + "global: {evaluation_interval: 1s}\n"
	if strings.Count(config, "127.0.0.1:") != 3 {
		t.Fatalf("the targets are not the test's nodes:\n%s", config)
	}
	for name, text := range map[string]string{"prometheus.yml": config, "limitd-password": "pw"} {
		if err := os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	web := addr(reservePorts(t, 1)[0])
	launchBinary(t, testenv.Program(t, "prometheus"), nil, c.dir, "prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=tsdb", "--web.listen-address="+web)
	number := regexp.MustCompile(`"value":\[[\d.]+,"-?\d`) // not NaN
	run := func(args ...string) bool {
		_, _, code := limitd(t, append(args, "--addr", c.nodes[0].resp, "--cacert", cert, "--password", "admin")...)
		return code == 0
	}
	policies := file(t, "policies.toml", clusterPolicies)
	eventually(t, time.Minute, "the policies are applied", func() bool { return run("policy", "apply", policies) })
	script := []string{"-u", "rediss://default:admin@" + c.nodes[0].resp, "--cacert", cert, "EVAL", "return redis.call('incr', 'n') and 'ran'", "0"}
	eventually(t, time.Minute, "a script runs", func() bool { return strings.Contains(toolOutput(t, c.dir, "redis-cli", script...), "ran") })
	await := func(queries ...string) {
		t.Helper()
		for _, q := range queries {
			eventually(t, time.Minute, "a result of "+q, func() bool {
				if _, body := fetch("http://" + web + "/api/v1/query?query=" + url.QueryEscape(q)); number.MatchString(body) {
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
	await(dashboardQueries(t)...)
	for _, r := range alertRules(t) {
		if strings.HasPrefix(r.Alert, "LimitdSDK") { // applications export these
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
	eventually(t, time.Minute, "a backup", func() bool { return run("backup", "--dir", c.dir, "--keep", "1", "--confirm") })
	await(`absent(ALERTS{alertname=~"Limitd(Backup.*|ClusterIDChanged)"})`)
	c.nodes[2].kill()
	await(`ALERTS{alertname="LimitdNodeDown"}`, `ALERTS{alertname="LimitdMemberUnreachable"}`)
	c.nodes[1].kill()
	await(`ALERTS{alertname="LimitdNotReady"}`, `ALERTS{alertname="LimitdUnavailable"}`, `ALERTS{alertname="LimitdPolicyErrors"}`)
}
