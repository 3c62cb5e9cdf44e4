//go:build e2e || race

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// Every node that a test starts inherits the secret.

const webhookPolicies = `policy.api.rule = [{name = "r", by = "user", limits = "fixed:1/year", notify = [100]}]`

func TestWebhooksDeliverEveryEventThroughAKill(t *testing.T) {
	t.Parallel()
	var requests, redirected atomic.Int64
	var down atomic.Bool
	flaky := newReceiver(t, func(w http.ResponseWriter, _ *http.Request) bool {
		fails := requests.Add(1)%7 == 0 || down.Load()
		if fails {
			w.WriteHeader(http.StatusInternalServerError)
		}
		return fails
	})
	hanging := newReceiver(t, func(_ http.ResponseWriter, r *http.Request) bool {
		<-r.Context().Done()
		return true
	})
	elsewhere := newReceiver(t, nil)
	moved := newReceiver(t, func(w http.ResponseWriter, r *http.Request) bool {
		redirected.Add(1)
		http.Redirect(w, r, elsewhere.url, http.StatusPermanentRedirect)
		return true
	})
	c := newCluster(t, 3, hanging.table("hanging")+moved.table("moved")+flaky.table("flaky"))
	urls := c.withHTTP()
	c.startAll()
	leader := c.leader()
	survivor, users := c.others(leader)[0], 0
	survivor.r.replies("1", "RL.POLICY SET", webhookPolicies)
	raise := func(n int) (lastKey string) {
		for range n {
			users++
			survivor.r.replies("[1 ", fmt.Sprintf("RL.CHECK api user=%d ID %[1]d", users))
		}
		return fmt.Sprint("user=", users)
	}

	flaky.await(raise(10))
	down.Store(true) // so that the leader dies with events to send
	raise(10)
	leader.kill()
	raise(10)
	down.Store(false)
	got := flaky.await(raise(10))
	for i, d := range got {
		if d.Data.ID != int64(i+1) || i > 0 && (d.Data.Type != "threshold" || d.Data.Key != fmt.Sprint("user=", i)) {
			t.Fatalf("delivery %d is %+v; all: %+v", i, d, got)
		}
	}
	eventually(t, time.Minute, "retries of the redirect", func() bool { return redirected.Load() > 1 })
	elsewhere.mu.Lock()
	defer elsewhere.mu.Unlock()
	if len(elsewhere.accepted) > 0 {
		t.Error("a redirect was followed")
	}

	metrics := urls[c.leader()] + "/metrics"
	awaitHTTP(t, metrics, http.StatusOK, "limitd_webhook_lag_seconds{webhook=\"flaky\"} 0\n")
	if _, body := fetch(metrics); strings.Contains(body, "lag_seconds{webhook=\"hanging\"} 0\n") || !strings.Contains(body, "missed_events_total{webhook=\"flaky\"} 0\n") {
		t.Errorf("metrics:\n%s", body)
	}
	if out := c.leader().out.String(); strings.Contains(out, webhookSecret[6:]) || strings.Contains(out, "webhook.save") {
		t.Errorf("the log has the secret or a cursor's write:\n%s", out)
	}
}

func TestWebhookIsReloadedAndRestored(t *testing.T) {
	t.Parallel()
	rec, c := newReceiver(t, nil), startPatientCluster(t, 1)
	nd := c.nodes[0]
	nd.r.replies("1", "RL.POLICY SET", strings.Replace(webhookPolicies, "notify =", "notify_left = [0], notify =", 1))
	if err := os.WriteFile(c.file, []byte(readText(t, c.file)+rec.table("late")+"events = ['low']"), 0o600); err != nil {
		t.Fatal(err)
	}
	nd.cmd.Process.Signal(syscall.SIGHUP)
	eventually(t, 20*time.Second, "the webhook starts", func() bool { return strings.Contains(nd.out.String(), "webhook started") })
	nd.r.replies("[1 ", "RL.CHECK api user=saved")
	rec.await("user=saved")
	backup := nd.r.backup()
	nd.r.replies("[1 ", "RL.CHECK api user=lost")
	rec.await("user=lost")
	nd.kill()

	data := t.TempDir()
	if _, stderr, code := limitd(t, "snapshot", "restore", backup, "--data-dir", data, "--node", nd.id, "--config", c.file); code != 0 {
		t.Fatal(stderr)
	}
	nd.args = append(nd.args, "--data-dir", data)
	c.startAll()
	nd.r.replies("[1 ", "RL.CHECK api user=lost") // the same event again
	nd.r.replies("[1 ", "RL.CHECK api user=last")
	got := rec.await("user=last")
	if len(got) != 4 || got[1].Data != got[2].Data || got[1].id == got[2].id {
		t.Errorf("want user=saved, user=lost under two delivery IDs, and user=last: %+v", got)
	}
}
