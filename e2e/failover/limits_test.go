//go:build e2e

package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// Periods are long: nothing comes back, and no window ends, while a test runs.

// budget is a use of limits that people have: calls that many clients make at once, and
// how many of them may pass.
type budget struct {
	name  string
	calls int
	call  func(i int) string // the i-th command
	pass  int64              // how many may pass
	left  []left             // what remains of each limit once they have
}

// left is a limit and the units that a call charges it.
type left struct {
	key, limit string
	of, each   int64
}

var budgets = []budget{
	{"25 calls at once on a limit of 5", 25, func(int) string { return "RL.TAKE api:1 5/1h" }, 5, []left{{"api:1", "5/1h", 5, 1}}},
	{"two tiers", 60, func(int) string { return "RL.TAKEALL 2 tier:1 5/1h tier:1 40/1d" }, 5,
		[]left{{"tier:1", "5/1h", 5, 1}, {"tier:1", "40/1d", 40, 1}}},
	{"a budget for the day that may not be spent in an hour", 200, func(int) string {
		return "RL.TAKEALL 2 budget:1 fixed:5000/520w budget:1 log:50/1h"
	}, 50, []left{{"budget:1", "fixed:5000/520w", 5000, 1}, {"budget:1", "log:50/1h", 50, 1}}},
	{"a cooldown", 20, func(int) string { return "RL.TAKE cool:1 1/1h" }, 1, []left{{"cool:1", "1/1h", 1, 1}}},
	{"bytes", 20, func(int) string { return "RL.TAKE upload:1 sliding:500000000/52w COST 120000000" }, 4,
		[]left{{"upload:1", "sliding:500000000/52w", 500e6, 120e6}}},
	{"requests and tokens of a language model", 40, func(int) string {
		return "RL.TAKEALL 2 llm:1 60/1d llm:1 token:50000/365d COSTS 1 5000"
	}, 10, []left{{"llm:1", "60/1d", 60, 1}, {"llm:1", "token:50000/365d", 50000, 5000}}},
	{"a queue for a partner", 30, func(int) string { return "RL.TAKE partner:1 leaky:1/1h,queue=6" }, 7, []left{{"partner:1", "leaky:1/1h,queue=6", 7, 1}}},
}

// The sums are exact while many clients ask all nodes and the leader is killed, for
// limits of every algorithm, alone and together.
func TestBudgetsAreKeptWhileTheLeaderIsKilled(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	leader := c.Leader()
	tallies := make([]framework.Tally, len(budgets))
	var done sync.WaitGroup
	var mu sync.Mutex
	var made int64 // calls answered, of all budgets
	for i := range budgets {
		b, total := &budgets[i], &tallies[i]
		for j, nd := range c.Nodes {
			for range 2 {
				conn := framework.Dial(t, nd.Addr)
				done.Go(func() {
					for n := range (b.calls + 5) / 6 {
						one := oneCall(conn, b.call(n), 20*time.Second)
						mu.Lock()
						total.Add(one)
						made++
						mu.Unlock()
						time.Sleep(time.Duration(j+1) * framework.Pace)
					}
				})
			}
		}
	}
	framework.Eventually(t, 20*time.Second, "calls before the kill", func() bool { mu.Lock(); defer mu.Unlock(); return made > 60 })
	leader.Kill()
	done.Wait()
	asked := c.Others(leader)[0]
	c.AwaitReady(asked)
	for i := range budgets {
		b, got := budgets[i], tallies[i]
		doubt := got.InDoubt + got.Broken
		if got.Allowed > b.pass || got.Allowed+doubt < b.pass || len(got.Unexpected) > 0 {
			t.Errorf("%s: %v, want %d to pass", b.name, got, b.pass)
		}
		for _, l := range b.left {
			used := l.of - remaining(asked.Client, l.key, l.limit)
			if used < got.Allowed*l.each || used > (got.Allowed+doubt)*l.each || used%l.each != 0 {
				t.Errorf("%s: %d units of %s are used; %v", b.name, used, l.limit, got)
			}
		}
	}
}

// A one-time password is guarded by four limits at once. No limit is exceeded, and a
// call that one of them denies leaves the others untouched, to the unit.
func TestOneTimePasswordsChargeAllLimitsOrNone(t *testing.T) {
	t.Parallel()
	c := framework.StartCluster(t, 3)
	const ids, ips, nets = 30, 6, 2
	limits := map[string]string{"id": "log:3/1h", "ip": "log:10/1h", "net": "sliding:25/52w", "all": "60/1d"}
	most := map[string]int64{"id": 3, "ip": 10, "net": 25, "all": 60}
	type charge struct{ sure, doubt int64 }
	charges := map[string]*charge{} // by key
	var mu sync.Mutex
	var done sync.WaitGroup
	denied := map[string]int{}
	for i, nd := range c.Nodes {
		for j := range 3 {
			conn := framework.Dial(t, nd.Addr)
			done.Go(func() {
				for n := range 40 {
					id := (n*7 + i*13 + j*5) % ids
					keys := []string{fmt.Sprintf("id:%d", id), fmt.Sprintf("ip:%d", id%ips), fmt.Sprintf("net:%d", id%nets), "all"}
					cmd := "RL.TAKEALL 4"
					for _, k := range keys {
						kind, _, _ := strings.Cut(k, ":")
						cmd += " " + k + " " + limits[kind]
					}
					one := oneCall(conn, cmd, 20*time.Second)
					mu.Lock()
					for _, k := range keys {
						if charges[k] == nil {
							charges[k] = &charge{}
						}
						charges[k].sure += one.Allowed
						charges[k].doubt += one.InDoubt + one.Broken
					}
					if one.Denied > 0 {
						denied["some"]++
					}
					mu.Unlock()
				}
			})
		}
	}
	framework.Eventually(t, 20*time.Second, "denials before the kill", func() bool { mu.Lock(); defer mu.Unlock(); return denied["some"] > 20 })
	leader := c.Leader()
	leader.Kill()
	done.Wait()
	asked := c.Others(leader)[0]
	c.AwaitReady(asked)
	for k, got := range charges {
		kind, _, _ := strings.Cut(k, ":")
		used := most[kind] - remaining(asked.Client, k, limits[kind])
		if used > most[kind] || used < got.sure || used > got.sure+got.doubt {
			t.Errorf("%s: %d units are used, %+v were charged, at most %d may be", k, used, *got, most[kind])
		}
	}
	if got := charges["all"]; got.sure+got.doubt < 40 {
		t.Errorf("only %+v passed", *got)
	}
}

// oneCall makes a call, and again while it was certainly not charged, and says how it
// ended.
func oneCall(c framework.Client, command string, patience time.Duration) (got framework.Tally) {
	var args []any
	for _, w := range strings.Fields(command) {
		args = append(args, w)
	}
	for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
		v, err := c.Do(context.Background(), args...).Slice()
		switch {
		case err == nil && len(v) > 0 && v[0] == int64(1):
			got.Allowed++
		case err == nil:
			got.Denied++
		case framework.ErrorCode(err) == "INDOUBT":
			got.InDoubt++
		case framework.NotCharged(err) && time.Since(began) < patience:
			continue
		case framework.NeverConnected(err):
			got.AddRefused("no connection", 1)
		case framework.ErrorCode(err) == "":
			got.Broken++
		default:
			got.Unexpected = append(got.Unexpected, command+": "+err.Error())
		}
		return got
	}
}

// What a person would type.
func TestSeveralLimitsByHand(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "redis-cli")
	framework.NeedPython(t)
	c := framework.StartCluster(t, 3)
	port := framework.PortOf(c.Nodes[1].Addr)
	words := strings.Fields("RL.TAKEALL 2 ip:1.2.3.4 log:2/10m global 100/1d")
	for i := range 3 {
		lines := strings.Split(framework.RedisCLI(t, port, words...), "\n")
		if want := map[bool][]string{true: {"1", "-1"}, false: {"0", "0"}}[i < 2]; !slices.Equal(lines[:2], want) {
			t.Errorf("call %d: allowed, denied_by: %q, want %q", i+1, lines[:2], want)
		}
	}
	if got := strings.Split(framework.RedisCLI(t, port, "RL.PEEK", "global", "100/1d"), "\n"); got[2] != "98" {
		t.Errorf("RL.PEEK global 100/1d: %q, want 98 left", got)
	}
	if got := framework.RedisPy(t, framework.PortOf(c.Nodes[2].Addr), "RL.LIST", "ip:1.2.3.4"); !strings.Contains(got, "b'log', b'10m', 2") {
		t.Errorf("RL.LIST: %s", got)
	}
	if got := framework.RedisCLI(t, port, "RL.REFUND", "ip:1.2.3.4", "log:2/10m", "1"); !strings.HasPrefix(got, "1\n2\n1\n") {
		t.Errorf("RL.REFUND: %q", got)
	}
	if got := framework.RedisCLI(t, port, "RL.TAKE", "k", "10/1x"); !strings.Contains(got, `10/1x: unknown unit "x", use ms, s, m, h, d, w`) {
		t.Errorf("a bad limit: %q", got)
	}
}

func TestKeyPatternsDoNotShrinkATransaction(t *testing.T) {
	t.Parallel()
	patterns := strings.Repeat(`"tenant:0123456789-0123456789-0123456789-012345:*", `, 100)
	c := framework.NewCluster(t, 3, "requirepass = 'pw'\n"+framework.PatientLimits+"\n[[user]]\nname = 'app'\npassword = 'pw'\ncommands = ['data', 'script']\nkeys = ["+patterns+"'app:*']")
	login := func(nd *framework.Node, user string) *redis.Client {
		r := redis.NewClient(&redis.Options{Addr: nd.Addr, Username: user, Password: "pw", MaxRetries: -1, ReadTimeout: time.Minute})
		t.Cleanup(func() { r.Close() })
		return r
	}
	for _, nd := range c.Nodes {
		nd.Client.Client = login(nd, "default")
	}
	c.StartAll()
	run := func(nd *framework.Node, commands int) error {
		pipe := login(nd, "app").TxPipeline()
		for range commands {
			pipe.Eval(t.Context(), "return redis.call('INCR', KEYS[1])", []string{"app:n"})
		}
		_, err := pipe.Exec(t.Context())
		return err
	}
	leader := c.Leader()
	follower := c.Others(leader)[0]
	if err := errors.Join(run(leader, 1000), run(follower, 750)); err != nil {
		t.Fatal(err)
	}
	if err := run(follower, 1000); err == nil || !strings.Contains(err.Error(), "too large to forward") {
		t.Errorf("5 MB at a follower: %v", err)
	}
	if n := leader.Client.Get(t.Context(), "app:n").Val(); n != "1750" {
		t.Errorf("the counter is %s", n)
	}
}
