//go:build e2e

package frontend

import (
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

func TestDevMovesItsClockOnlyByHand(t *testing.T) {
	t.Parallel()
	file := t.TempDir() + "/p.toml"
	if err := os.WriteFile(file, []byte(`policy.api.rule = [{name = "quota", by = "user", limits = "fixed:1/month"}]`), 0o600); err != nil {
		t.Fatal(err)
	}
	r, url := startDev(t, "--clock", "manual", "--policy", file)
	do := func(args ...any) []any {
		t.Helper()
		reply, err := r.Do(t.Context(), args...).Slice()
		if err != nil {
			t.Fatalf("%v: %v", args, err)
		}
		return reply
	}
	for _, step := range []struct {
		advance       string
		allowed, wait int64
	}{{"", 1, 0}, {"", 0, 1_800_000}, {"29m59s", 0, 1000}, {"1s", 1, 0}} {
		if step.advance != "" {
			do("RL.TIME", "ADVANCE", step.advance)
		}
		if got := do("RL.TAKE", "k", "1/30m"); got[0] != step.allowed || step.allowed == 0 && got[3] != step.wait {
			t.Errorf("%+v: %v", step, got)
		}
	}
	check := func() int {
		res, err := http.Post(url+"/v1/check/api", "application/json", strings.NewReader(`{"attributes":{"user":"ann"}}`))
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		io.Copy(io.Discard, res.Body)
		return res.StatusCode
	}
	first, second := check(), check()
	do("RL.TIME", "ADVANCE", "31d")
	if third := check(); first != http.StatusOK || second != http.StatusTooManyRequests || third != http.StatusOK {
		t.Errorf("a monthly limit answered %d, %d and, a month later, %d", first, second, third)
	}
	do("RL.TIME", "ADVANCE", "18200d")
	if got := do("RL.TAKE", "late", "fixed:1/month"); got[0] != int64(1) {
		t.Errorf("almost 50 years later: %v", got)
	}
	now := do("RL.TIME")[0]
	for _, bad := range [][]any{{"ADVANCE"}, {"ADVANCE", "-1s"}, {"ADVANCE", "soon"}, {"BACK", "1s"}, {"ADVANCE", "1s", "1s"}, {"ADVANCE", "50d"}} {
		if err := r.Do(t.Context(), append([]any{"RL.TIME"}, bad...)...).Err(); framework.ErrorCode(err) != "ERR" || do("RL.TIME")[0] != now {
			t.Errorf("RL.TIME %v: %v", bad, err)
		}
	}
	for _, path := range []string{"/metrics", "/readyz"} {
		res, err := http.Get(url + path)
		if err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("%s: %v, %v", path, res, err)
		}
		res.Body.Close()
	}
}

func TestOnlyAManualClockAdvances(t *testing.T) {
	t.Parallel()
	dev, _ := startDev(t)
	for _, r := range []framework.Client{dev, framework.StartCluster(t, 1).Nodes[0].Client} {
		if err := r.Do(t.Context(), "RL.TIME", "ADVANCE", "1s").Err(); err == nil || !strings.Contains(err.Error(), "limitd dev --clock manual") {
			t.Errorf("got %v", err)
		}
	}
}
