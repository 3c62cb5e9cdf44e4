//go:build e2e || race

package failover

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
)

const webhookPolicies = `policy.api.rule = [{name = "r", by = "user", limits = "fixed:1/year", notify = [100]}]`

func TestWebhooksDeliverEveryEventThroughAKill(t *testing.T) {
	t.Parallel()
	var requests, redirected atomic.Int64
	var down atomic.Bool
	flaky := framework.NewReceiver(t, func(w http.ResponseWriter, _ *http.Request) bool {
		fails := requests.Add(1)%7 == 0 || down.Load()
		if fails {
			w.WriteHeader(http.StatusInternalServerError)
		}
		return fails
	})
	hanging := framework.NewReceiver(t, func(_ http.ResponseWriter, r *http.Request) bool {
		<-r.Context().Done()
		return true
	})
	elsewhere := framework.NewReceiver(t, nil)
	moved := framework.NewReceiver(t, func(w http.ResponseWriter, r *http.Request) bool {
		redirected.Add(1)
		http.Redirect(w, r, elsewhere.URL, http.StatusPermanentRedirect)
		return true
	})
	c := framework.NewCluster(t, 3, hanging.Config("hanging")+moved.Config("moved")+flaky.Config("flaky"))
	urls := c.EnableHTTP()
	c.StartAll()
	leader := c.Leader()
	survivor, users := c.Others(leader)[0], 0
	survivor.Client.Expect("1", "RL.POLICY SET", webhookPolicies)
	raise := func(n int) (lastKey string) {
		for range n {
			users++
			survivor.Client.Expect("[1 ", fmt.Sprintf("RL.CHECK api user=%d ID %[1]d", users))
		}
		return fmt.Sprint("user=", users)
	}

	flaky.Await(raise(10))
	down.Store(true) // so that the leader dies with events to send
	raise(10)
	leader.Kill()
	raise(10)
	down.Store(false)
	got := flaky.Await(raise(10))
	for i, d := range got {
		if d.Data.ID != int64(i+1) || i > 0 && (d.Data.Type != "threshold" || d.Data.Key != fmt.Sprint("user=", i)) {
			t.Fatalf("delivery %d is %+v; all: %+v", i, d, got)
		}
	}
	framework.Eventually(t, time.Minute, "retries of the redirect", func() bool { return redirected.Load() > 1 })
	if len(elsewhere.Accepted()) > 0 {
		t.Error("a redirect was followed")
	}

	metrics := urls[c.Leader()] + "/metrics"
	framework.AwaitHTTP(t, metrics, http.StatusOK, "limitd_webhook_lag_seconds{webhook=\"flaky\"} 0\n")
	if _, body := framework.Fetch(metrics); strings.Contains(body, "lag_seconds{webhook=\"hanging\"} 0\n") || !strings.Contains(body, "missed_events_total{webhook=\"flaky\"} 0\n") {
		t.Errorf("metrics:\n%s", body)
	}
	if out := c.Leader().Out.String(); strings.Contains(out, framework.WebhookSecret[6:]) || strings.Contains(out, "webhook.save") {
		t.Errorf("the log has the secret or a cursor's write:\n%s", out)
	}
}

func TestWebhookIsReloadedAndRestored(t *testing.T) {
	t.Parallel()
	rec, c := framework.NewReceiver(t, nil), framework.StartPatientCluster(t, 1)
	nd := c.Nodes[0]
	nd.Client.Expect("1", "RL.POLICY SET", strings.Replace(webhookPolicies, "notify =", "notify_left = [0], notify =", 1))
	if err := os.WriteFile(c.ConfigFile, []byte(framework.ReadText(t, c.ConfigFile)+rec.Config("late")+"events = ['low']"), 0o600); err != nil {
		t.Fatal(err)
	}
	nd.Cmd.Process.Signal(syscall.SIGHUP)
	framework.Eventually(t, 20*time.Second, "the webhook starts", func() bool { return strings.Contains(nd.Out.String(), "webhook started") })
	nd.Client.Expect("[1 ", "RL.CHECK api user=saved")
	rec.Await("user=saved")
	backup := nd.Client.Backup()
	nd.Client.Expect("[1 ", "RL.CHECK api user=lost")
	rec.Await("user=lost")
	nd.Kill()

	data := t.TempDir()
	if _, stderr, code := framework.RunCLI(t, "snapshot", "restore", backup, "--data-dir", data, "--node", nd.ID, "--config", c.ConfigFile); code != 0 {
		t.Fatal(stderr)
	}
	nd.Args = append(nd.Args, "--data-dir", data)
	c.StartAll()
	nd.Client.Expect("[1 ", "RL.CHECK api user=lost") // the same event again
	nd.Client.Expect("[1 ", "RL.CHECK api user=last")
	got := rec.Await("user=last")
	if len(got) != 4 || got[1].Data != got[2].Data || got[1].ID == got[2].ID {
		t.Errorf("want user=saved, user=lost under two delivery IDs, and user=last: %+v", got)
	}
}
