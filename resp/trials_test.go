package resp

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/testutil/testenv"
)

// Two callers make the same enforced calls. One of them also meets trials of the budget with other billing
// days, and has adjustments. Both must get the same answers, and every unit must be in one total.
func TestTrialsChangeNoAdmission(t *testing.T) {
	for seed := range testenv.Size[uint64](8, 40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runTwins(t, rand.New(rand.NewPCG(seed, 0))) })
	}
}

var listedTotal = regexp.MustCompile(`used (\d+) .*period_start (\S+) period_end (\S+) `)

func runTwins(t *testing.T, rnd *rand.Rand) {
	pick := func(all ...string) string { return all[rnd.IntN(len(all))] }
	s := newScripted(t, false)
	send := func(format string, args ...any) string {
		_, reply := redcon.ReadNextRESP([]byte(s.do(strings.Fields(fmt.Sprintf(format, args...))...)))
		if reply.Type == redcon.Error {
			t.Fatalf("%s: %s", fmt.Sprintf(format, args...), reply.String())
		}
		return flatten(reply, true)
	}
	keep := pick("999d", "999d", "20d")
	quota := `limits="fixed:100/month", anchor="since"` + pick("", ", notify=[50]")
	trial := pick(quota+", rollout=0", quota+`, mode="shadow"`, `limits="fixed:9/month,day=3", mode="flag"`)
	billed := strings.Contains(trial, "rollout") || rnd.IntN(2) == 0 // otherwise, only the trial has totals
	if billed {
		quota += `, keep="` + keep + `"`
	}
	s.apply(fmt.Sprintf(`policy.api.rule = [{name="q", by="u", budget="b", charge="commit", %s}]
		policy.two.rule = [{name="t", by="u", budget="b", charge="commit", keep="%s", %s}]`, quota, keep, trial))

	since, want, began := 15, 0, s.cluster.Now()
	for step := range 60 {
		cost := 1 + rnd.IntN(70)
		switch rnd.IntN(10) {
		case 0, 1, 2:
			plain, tried := send("RL.CHECK api u=b since=%d COST %d", since, cost), send("RL.CHECK api u=a since=%d COST %d", since, cost)
			if plain != tried {
				t.Fatalf("step %d: got %s, but %s without trials", step, tried, plain)
			}
			if tried[0] == '1' && billed {
				want += cost
			}
		case 3:
			send("RL.CHECK two u=a %s COST %d", pick("", "since=1", "since=27"), cost)
			want += cost
		case 4:
			send("RL.CHECK two u=a COST 1 HOLD h%d 1m", step)
			send("RL.COMMIT h%d COST %d", step, cost)
			want += cost
		case 5:
			day := max(began, s.cluster.Now()-int64(rnd.IntN(2)*rnd.IntN(19))*int64(24*time.Hour))
			send("RL.ADJUST two t u=a since=%s UNITS %d ID t%d PERIOD %s", pick("9", fmt.Sprint(since)), cost, step, time.Unix(0, day).UTC().Format(time.DateOnly))
			want += cost
		case 6:
			since = 1 + rnd.IntN(31)
			if rnd.IntN(2) == 0 {
				send("RL.POLICY RESET api u=a")
				send("RL.POLICY RESET api u=b")
			}
		default:
			s.cluster.Advance(time.Duration(1+rnd.IntN(25)) * 24 * time.Hour)
		}
	}
	if keep != "999d" {
		return
	}
	got, lastEnd := 0, ""
	for day := began; day <= s.cluster.Now(); day += int64(24 * time.Hour) {
		rows := send("RL.USAGE two u=a RULE t PERIOD %s", time.Unix(0, day).UTC().Format(time.DateOnly))
		m := listedTotal.FindStringSubmatch(rows)
		if strings.Count(rows, "period_end") > 1 || m != nil && m[3] != lastEnd && m[2] < lastEnd {
			t.Fatalf("periods overlap: %s", rows)
		}
		if m != nil && m[3] != lastEnd {
			used, _ := strconv.Atoi(m[1])
			got, lastEnd = got+used, m[3]
		}
	}
	if got != want {
		t.Errorf("the totals have %d units, want %d", got, want)
	}
}
