package envoy

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/internal/testutil/testnode"
	"limitd/limiter"
)

const holdPolicies = `
[policy.llm]
on_expiry = "charge"
rule = [
  { name = "tokens", by = "user", limits = "log:1000/1d", cost = "tokens", charge = "commit", when = { descriptor = "user,tokens" } },
  { name = "failures", by = "user", limits = "log:9/1d", charge = "failure" },
]
[policy.open]
on_error = "open"
rule = [{ name = "permits", limits = "concurrent:1" }]
[policy.prepaid]
rule = [{ name = "tokens", limits = "log:1000/1d", cost = "tokens" }]
[policy.split]
rule = [
  { name = "in", limits = "log:1000/1d", cost = "in", charge = "commit" },
  { name = "out", limits = "log:100/1d", cost = "out", charge = "commit" },
]
[policy.named]
rule = [{ name = "r", by = "limitd.tenant", limits = "1/1d" }]`

// gateway plays Envoy against a follower, in virtual time.
type gateway struct {
	t       *testing.T
	cluster *testnode.Cluster
	svc     *service.Service
	server  *Server
	user    *auth.User
}

func withGateway(t *testing.T, test func(g *gateway)) {
	synctest.Test(t, func(t *testing.T) {
		c := testnode.New(t, nil)
		svc := service.New(service.Config{}, c.Follower, nil)
		_, err := svc.SetPolicies(auth.Anyone, []byte(holdPolicies), service.AnyVersion, "")
		must(t, err)
		s := New(Config{Service: svc})
		defer s.Drain(0)
		test(&gateway{t, c, svc, s, &auth.User{Name: "gateway", May: auth.MayLimit, Policies: []string{"*"}}})
	})
}

// call takes descriptors as request does. A semicolon in a value stands for a comma.
func (g *gateway) call(ctx context.Context, domain, text string) (*rls.RateLimitResponse, error) {
	q := request(domain, text)
	for _, d := range q.Descriptors {
		for _, e := range d.Entries {
			e.Value = strings.ReplaceAll(e.Value, ";", ",")
		}
	}
	reply, err := g.server.answer(ctx, g.user, q)
	if err != nil {
		return nil, g.server.statusOf(err)
	}
	return reply, nil
}

const reserve100 = "user=ann,limitd.hold=10s,tokens=100"

func (g *gateway) reserve(domain, text string) string {
	g.t.Helper()
	reply, err := g.call(g.t.Context(), domain, text)
	must(g.t, err)
	return reply.DynamicMetadata.GetFields()["hold"].GetStringValue()
}

// wantBooks compares what ann has been charged, with nothing held.
func (g *gateway) wantBooks(tokens, failures int64) {
	g.t.Helper()
	g.wantBooksAndHeld(tokens, failures, 0)
}

func (g *gateway) wantBooksAndHeld(tokens, failures, held int64) {
	g.t.Helper()
	rows, _, err := g.svc.Usage(auth.Anyone, "llm", limiter.UsageQuery{})
	must(g.t, err)
	used := map[string]int64{}
	for _, row := range rows {
		used[row.Rule] += row.Used
		used["held"] += row.Held
	}
	if used["tokens"] != tokens || used["failures"] != failures || used["held"] != held {
		g.t.Errorf("the books have %v, want %d tokens, %d failures and %d held", used, tokens, failures, held)
	}
}

func (g *gateway) wantErrors(code string, n uint64) {
	g.t.Helper()
	if all := g.svc.Metrics.ErrorCodes(); all[code] != n {
		g.t.Errorf("the errors are %v, want %d of %s", all, n, code)
	}
}

func (g *gateway) pass(d time.Duration) {
	for range d / time.Second {
		g.cluster.Advance(time.Second)
		time.Sleep(time.Second)
		synctest.Wait()
	}
}

func TestSettlements(t *testing.T) {
	const statuses = "limitd.settle=NAME,limitd.ok=200-299;304,limitd.free=400; 429"
	for _, tc := range []struct {
		text             string
		tokens, failures int64
		code, names      string // of the error
	}{
		{text: statuses + ",HITS=200|limitd.cost=tokens,HITS=30", tokens: 30},
		{text: "limitd.cost=tokens,HITS=0|" + statuses + ",HITS=304", tokens: 100},
		{text: statuses + ",HITS=299|limitd.cost=tokens,HITS=5000", tokens: 5000},
		{text: statuses + ",HITS=200", tokens: 100},
		{text: statuses + ",HITS=429|limitd.cost=tokens,HITS=30"},
		{text: statuses + ",HITS=500|limitd.cost=tokens,HITS=30", tokens: 30, failures: 1},
		{text: statuses + ",HITS=0", tokens: 100, failures: 1},
		{text: "limitd.settle=NAME,HITS=200", tokens: 100, failures: 1},

		{statuses + ",HITS=200|limitd.cost=tokenz,HITS=30", 100, 0, "HOLDCOST", ""},
		{statuses + ",HITS=200|limitd.cost=tokens", 100, 0, "HOLDENTRY", "limitd.cost"},
		{statuses + ",HITS=200|limitd.cost=,HITS=1", 100, 0, "HOLDENTRY", "limitd.cost"},
		{statuses + ",HITS=200|limitd.cost=tokens,REFUND=1", 100, 0, "HOLDENTRY", "limitd.cost"},
		{statuses + ",HITS=200|limitd.cost=tokens,HITS=30|limitd.cost=tokens,HITS=1", 30, 0, "HOLDENTRY", "twice"},
		{statuses + ",HITS=200|user=ann", 100, 0, "HOLDENTRY", "checks nothing"},
		{statuses, 100, 1, "HOLDENTRY", "RateLimitPerRoute"},
		{statuses + ",HITS=1", 100, 1, "HOLDENTRY", "%RESPONSE_CODE%"},
		{statuses + ",limitd.ok=429,HITS=429", 100, 1, "HOLDENTRY", "twice"},
		{"limitd.settle=NAME,limitd.ok=200,limitd.free=200,HITS=200", 100, 1, "HOLDENTRY", "both"},
		{"limitd.settle=NAME,limitd.free=0-499,HITS=400", 100, 1, "HOLDENTRY", "limitd.free"},
		{"limitd.settle=NAME,limitd.ok=2xx,HITS=200", 100, 1, "HOLDENTRY", "2xx"},
		{"limitd.settle=NAME,limitd.okay=200,HITS=200", 100, 1, "HOLDENTRY", "limitd.okay"},
	} {
		t.Run(tc.text, func(t *testing.T) {
			withGateway(t, func(g *gateway) {
				text := strings.ReplaceAll(tc.text, "NAME", g.reserve("llm", reserve100))
				_, err := g.call(g.t.Context(), "llm", text)
				if (err != nil) != (tc.names != "") || err != nil && !strings.Contains(err.Error(), tc.names) {
					g.t.Errorf("the error is %v; want one with %q", err, tc.names)
				}
				if counted := g.svc.Metrics.ErrorCodes(); len(counted) != min(1, len(tc.code)) || tc.code != "" && counted[tc.code] != 1 {
					g.t.Errorf("the errors are %v, want one of %q", counted, tc.code)
				}
				g.call(g.t.Context(), "llm", text)
				g.pass(80 * time.Second)
				g.wantBooks(tc.tokens, tc.failures)
			})
		})
	}
}

func TestBadReservesAdmitNothing(t *testing.T) {
	withGateway(t, func(g *gateway) {
		for _, tc := range [][3]string{
			{"llm", "user=ann,tokens=1,limitd.hold=10", "limitd.hold"},
			{"llm", "user=ann,tokens=1,limitd.hold=9999h", "limits.max_hold"},
			{"llm", reserve100 + ",limitd.hold=1s", "twice"},
			{"llm", reserve100 + "|user=bob", "one descriptor"},
			{"llm", reserve100 + ",HITS=0", "hits_addend"},
			{"llm", reserve100 + ",REFUND=1", "hits_addend"},
			{"llm", reserve100 + ",limitd.ok=200", "limitd.ok"},
			{"llm", "limitd.hold=1s,tokens=1", "attribute user"},
			{"llm", "user=ann,tokens=1", "rule failures counts failures or concurrent calls, so its descriptor needs limitd.hold"},
			{"prepaid", "tokens=1,limitd.hodl=1s", "limitd.hodl"},
			{"llm", "limitd.setle=a,limitd.ok=200,HITS=200|limitd.cost=tokens,HITS=1", "limitd.setle"},
			{"llm", "limitd.settle=envoy/open/a,HITS=200", "metadata_namespace"},
			{"unknown", reserve100, "unknown"},
			{"unknown", "limitd.hodl=1s", "limitd.hodl"},
		} {
			if _, err := g.call(g.t.Context(), tc[0], tc[1]); err == nil || !strings.Contains(err.Error(), tc[2]) {
				g.t.Errorf("%s: the error is %v; want one with %q", tc[1], err, tc[2])
			}
		}
		g.wantErrors("HOLDENTRY", 11)
		g.wantBooks(0, 0)
		if _, err := g.call(g.t.Context(), "named", "limitd.tenant=a"); err != nil {
			g.t.Errorf("an attribute of the policy is refused: %v", err)
		}
	})
}

func TestCostOfARuleThatChargesAtOnceIsAnError(t *testing.T) {
	withGateway(t, func(g *gateway) {
		_, err := g.call(g.t.Context(), "prepaid", "limitd.settle="+g.reserve("prepaid", reserve100)+",HITS=200|limitd.cost=tokens,HITS=1")
		if err == nil || !strings.Contains(err.Error(), `charge = "commit"`) {
			g.t.Errorf("the error is %v", err)
		}
		g.wantErrors("HOLDCOST", 1)
	})
}

func TestOneOfSeveralCostsCanBeZero(t *testing.T) {
	withGateway(t, func(g *gateway) {
		for range 2 { // the second fits only if the first has paid no output
			name := g.reserve("split", "limitd.hold=1m,in=100,out=100")
			_, err := g.call(g.t.Context(), "split", "limitd.settle="+name+",HITS=200|limitd.cost=in,HITS=12|limitd.cost=out,HITS=0")
			must(g.t, err)
		}
	})
}

func TestDenialsAndDegradedAdmissionsNameNoHold(t *testing.T) {
	withGateway(t, func(g *gateway) {
		g.reserve("open", "limitd.hold=1m")
		reply, err := g.call(g.t.Context(), "open", "limitd.hold=1m")
		must(g.t, err)
		if got := reply.DynamicMetadata.AsMap(); len(got) != 1 || got["rule"] != "permits" {
			g.t.Errorf("a denial has the metadata %v", got)
		}
		g.cluster.Down.Store(true)
		reply, err = g.call(g.t.Context(), "open", "limitd.hold=1m")
		if err != nil || reply.OverallCode != rls.RateLimitResponse_OK || reply.DynamicMetadata != nil {
			g.t.Errorf("without a quorum: %v, %v", reply, err)
		}
		if _, err := g.call(g.t.Context(), "open", "limitd.cost=tokens,HITS=5"); err != nil {
			g.t.Errorf("a cost without a hold: %v", err)
		}
	})
}

func TestOnlyItsUserSettlesAHold(t *testing.T) {
	withGateway(t, func(g *gateway) {
		settle := "limitd.settle=" + g.reserve("llm", reserve100) + ",limitd.ok=200,limitd.free=400"
		owner := g.user
		g.user = &auth.User{Name: "other", May: auth.MayLimit, Policies: []string{"*"}}
		g.call(g.t.Context(), "llm", settle+",HITS=400")
		if _, err := g.call(g.t.Context(), "llm", settle+",HITS=200|limitd.cost=tokens,HITS=1"); err == nil {
			g.t.Error("another user has committed the hold")
		}
		g.user = owner
		g.call(g.t.Context(), "llm", settle+",HITS=200|limitd.cost=tokens,HITS=30")
		g.wantBooks(30, 0)
	})
}

func TestHoldsThatEnvoyNeverLearnsOfAreFree(t *testing.T) {
	withGateway(t, func(g *gateway) {
		cancelled, cancel := context.WithCancel(g.t.Context())
		cancel()
		g.call(cancelled, "llm", reserve100)
		synctest.Wait()
		g.wantBooks(0, 0)

		g.server.cfg.Service = service.New(service.Config{}, g.cluster.Leader, nil)
		g.cluster.InDoubt.Store(true)
		if _, err := g.call(g.t.Context(), "llm", reserve100); err == nil {
			g.t.Error("the reserve is not in doubt")
		}
		synctest.Wait()
		g.wantBooks(0, 0)
		g.pass(80 * time.Second)
		g.wantBooks(0, 0)
	})
}

func TestSettlementOutlastsAnOutageAndALostOnePaysItsEstimate(t *testing.T) {
	withGateway(t, func(g *gateway) {
		settled, refused := g.reserve("llm", reserve100), g.reserve("llm", reserve100)
		g.reserve("llm", reserve100)
		g.cluster.Down.Store(true)
		g.call(g.t.Context(), "llm", "limitd.settle="+settled+",limitd.ok=200,HITS=200|limitd.cost=tokens,HITS=30")
		g.call(g.t.Context(), "llm", "limitd.settle="+refused+",limitd.ok=200,HITS=200|limitd.cost=tokenz,HITS=30")
		g.pass(10 * time.Minute)
		g.cluster.Down.Store(false)
		g.pass(9 * time.Second)
		g.wantBooksAndHeld(130, 0, 101)
		g.wantErrors("HOLDCOST", 1)
		g.pass(4 * time.Second)
		g.wantBooks(230, 1)
	})
}

func TestSettlementsThatWaitAreBoundedAndLostOnesCounted(t *testing.T) {
	withGateway(t, func(g *gateway) {
		g.server.retrySlots = make(chan struct{}, 2)
		g.cluster.Down.Store(true)
		for range 3 {
			g.call(g.t.Context(), "llm", "limitd.settle=envoy/llm/a,HITS=200")
		}
		g.wantErrors("HOLDLOST", 1)
		g.server.Drain(time.Second)
		g.pass(time.Second)
		g.wantErrors("HOLDLOST", 3)
	})
}
