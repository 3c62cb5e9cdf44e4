//go:build completions

package llm

import (
	"cmp"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/envoy"
)

var (
	completionCount = flag.Int("completions", 1000, "the number of completions to send through each gateway")
	completionSeed  = flag.Uint64("completion-seed", 1, "the seed of the completions")
)

const (
	completionPermits = 8
	completionClients = completionPermits + 2

	// A hold that nobody settles takes a permit for its ttl, and is charged id_ttl later.
	completionTTL   = 15 * time.Second
	completionIDTTL = 10 * time.Second

	// A provider's figure is above what a gateway can count in the words of a stream, and below the estimate.
	leastActual = 100

	// Each attempt has a tenant of its own, so that its bill can be told apart. All share the permits.
	completionPolicy = `[policy.llm]
		on_expiry = %q
		rule = [
			{ name = "permits", limits = "concurrent:%d" },
			{ name = "tokens", by = %q, limits = "fixed:1000000/year", cost = "tokens", charge = "commit", bill = "year", keep = "1d" }]`
)

// completionGateway is a proxy that checks each completion against the policy llm.
type completionGateway interface {
	// start starts the cluster, and then the gateway in front of a provider, with holds of completionTTL.
	start(t *testing.T, c *framework.Cluster, provider string) (url string, p *framework.Process)
	// identify names the tenant in a request.
	identify(h http.Header, tenant string)
	terms() gatewayTerms
}

// gatewayTerms are the documented differences between gateways.
type gatewayTerms struct {
	tenantAttribute string
	estimate        int
	countsWords     bool // it reports what it has read of a stream that ended early
	retries         bool // it repeats a settlement at another node
}

// completion is a plannedStream that may also ask for one JSON document.
type completion struct {
	*plannedStream
	streamed bool
	refusal  int // the provider's status for failAtOnce
	attempts []*attempt
}

// attempt is one request. A completion is attempted again until one is admitted or its client leaves.
type attempt struct {
	*completion
	tenant       string
	began, ended time.Time
	status       int
	body         string
	hungUp       bool
	calls        int       // of the provider
	orphaned     bool      // by the gateway's death
	billedAt     time.Time // when the test first saw a bill
}

// lost reports whether the leader charged the attempt, which it does no sooner than this.
func (a *attempt) lost() bool { return a.billedAt.Sub(a.began) >= completionTTL+completionIDTTL }

func planCompletion(rng *rand.Rand, n int) *completion {
	s := &completion{plannedStream: planStream(rng, n), streamed: rng.IntN(3) > 0, refusal: []int{400, 429, 500}[rng.IntN(3)]}
	s.actual += leastActual
	s.soon *= 3 // a gateway takes longer than the SDK's examples
	if !s.streamed && s.hangUp == hangUpAfterWords {
		s.hangUp = hangUpWhenCalled
	}
	return s
}

// completionRun is one gateway between clients and a provider.
type completionRun struct {
	t        *testing.T
	gateway  completionGateway
	cluster  *framework.Cluster
	metrics  map[*framework.Node]string
	provider *completionProvider
	url      string
	process  *framework.Process

	all      []*completion
	ended    atomic.Int64
	killedAt time.Time // the leader
	counted  int       // holds that the nodes say they charged on expiry
}

func newCompletionCluster(t *testing.T) *framework.Cluster {
	c := framework.NewCluster(t, 3, fmt.Sprintf("%s%sid_ttl = '%v'\n", envoy.UserSettings, framework.PatientLimits, completionIDTTL))
	for _, nd := range c.Nodes {
		nd.Client.Options().Password = "admin"
	}
	return c
}

func startCompletionRun(t *testing.T, gateway completionGateway, onExpiry string) *completionRun {
	r := &completionRun{t: t, gateway: gateway, provider: newCompletionProvider()}
	r.cluster = newCompletionCluster(t)
	r.metrics = r.cluster.EnableHTTP()
	server := httptest.NewServer(r.provider)
	t.Cleanup(server.Close)
	r.url, r.process = gateway.start(t, r.cluster, server.URL)
	policy := fmt.Sprintf(completionPolicy, onExpiry, completionPermits, gateway.terms().tenantAttribute)
	if err := r.cluster.Leader().Client.Do(t.Context(), "RL.POLICY", "SET", policy).Err(); err != nil {
		t.Fatal(err)
	}
	return r
}

// send attempts a completion until it is neither denied nor refused for lack of a leader.
func (r *completionRun) send(ctx context.Context, s *completion) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	delivered := sync.OnceFunc(func() { close(s.delivered) })
	defer delivered()
	for ctx.Err() == nil {
		a := &attempt{completion: s, tenant: fmt.Sprintf("%s-%04d", s.name, len(s.attempts)), began: time.Now()}
		s.attempts = append(s.attempts, a)
		r.attempt(ctx, a, delivered)
		var again bool
		r.provider.locked(func() {
			a.ended = time.Now()
			again = a.calls == 0 && (a.status == 429 || a.status == 503)
		})
		if !again {
			return
		}
		time.Sleep(200 * time.Millisecond)
	}
	if ctx.Err() == context.DeadlineExceeded {
		r.t.Errorf("%s was not admitted in %d attempts", s.name, len(s.attempts))
	}
}

func (r *completionRun) attempt(ctx context.Context, a *attempt, delivered func()) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	leave := func() {
		r.provider.locked(func() {
			a.hungUp = a.hungUp || ctx.Err() == nil
			cancel()
		})
	}
	called := func() {}
	switch a.hangUp {
	case hangUpWhenCalled:
		called = leave
	case hangUpSoon:
		defer time.AfterFunc(a.soon, leave).Stop()
	}
	r.provider.expect(a, called)

	body := map[string]any{"model": "m", "max_tokens": 1000, "messages": []any{map[string]any{"role": "user", "content": a.tenant}}}
	if a.streamed {
		body["stream"] = true
		body["stream_options"] = map[string]any{"include_usage": true}
	}
	encoded, _ := json.Marshal(body)
	req, _ := http.NewRequestWithContext(ctx, "POST", r.url+"/v1/chat/completions", strings.NewReader(string(encoded)))
	req.Header.Set("Content-Type", "application/json")
	req.Close = true
	r.gateway.identify(req.Header, a.tenant)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		return
	}
	defer res.Body.Close()
	a.status = res.StatusCode
	for buffer := make([]byte, 4096); ; {
		n, err := res.Body.Read(buffer)
		a.body += string(buffer[:n])
		words := strings.Count(a.body, "word ")
		if words > 0 {
			delivered()
		}
		if a.hangUp == hangUpAfterWords && words >= a.wordsBeforeLeave {
			leave()
			return
		}
		if err != nil {
			return
		}
	}
}

// sendAll starts the clients, and returns a function that waits for them.
func (r *completionRun) sendAll(ctx context.Context, planned []*completion) (wait func()) {
	r.all = append(r.all, planned...)
	queue := make(chan *completion, len(planned))
	for _, s := range planned {
		queue <- s
	}
	close(queue)
	var clients sync.WaitGroup
	for range completionClients {
		clients.Go(func() {
			for s := range queue {
				r.send(ctx, s)
				r.ended.Add(1)
			}
		})
	}
	r.t.Cleanup(clients.Wait)
	return clients.Wait
}

// usage lists the rule tokens by tenant, or returns nil if the leader does not answer.
func (r *completionRun) usage(flags ...string) map[string]tokenUsage {
	args := []string{"usage", "llm", "tokens", "--format", "jsonl", "--addr", r.cluster.Leader().Addr, "--password", "admin"}
	out, _, code := framework.RunCLI(r.t, append(args, flags...)...)
	if code != 0 {
		return nil
	}
	all := map[string]tokenUsage{}
	for line := range strings.Lines(out) {
		var row struct {
			Key        string
			Used, Held int
		}
		if err := json.Unmarshal([]byte(line), &row); err != nil {
			r.t.Fatalf("%v: %s", err, line)
		}
		_, tenant, _ := strings.Cut(row.Key, "=")
		all[tenant] = tokenUsage{all[tenant].used + row.Used, all[tenant].held + row.Held}
	}
	return all
}

// watchUntil notes when each bill appears, until done. Its argument says whether a hold may be live.
func (r *completionRun) watchUntil(what string, limit time.Duration, done func(held bool) bool) {
	for deadline := time.Now().Add(limit); ; time.Sleep(300 * time.Millisecond) {
		usage := r.usage()
		held := usage == nil
		r.provider.locked(func() {
			for tenant, u := range usage {
				a := r.provider.attempts[tenant]
				if a != nil && u.used > 0 && a.billedAt.IsZero() {
					a.billedAt = time.Now()
				}
				held = held || u.held > 0
			}
		})
		if done(held) {
			return
		}
		if time.Now().After(deadline) {
			r.t.Fatalf("not within %v: %s", limit, what)
		}
	}
}

func (r *completionRun) awaitEnded(n int) {
	r.watchUntil(fmt.Sprintf("%d completions end", n), 20*time.Minute, func(bool) bool { return r.ended.Load() >= int64(n) })
}

func (r *completionRun) awaitNoHolds() {
	r.watchUntil("no hold is live", 4*completionTTL, func(held bool) bool { return !held })
}

// countExpired adds a node's metric, which ends with its process.
func (r *completionRun) countExpired(nd *framework.Node) {
	status, body := framework.Fetch(strings.Replace(r.metrics[nd], "//", "//default:admin@", 1) + "/metrics")
	if status != 200 {
		r.t.Fatalf("the metrics of %s: %d %s", nd.ID, status, body)
	}
	for _, sample := range regexp.MustCompile(`(?m)^limitd_holds_charged_on_expiry_total\S* (\d+)$`).FindAllStringSubmatch(body, -1) {
		n, _ := strconv.Atoi(sample[1])
		r.counted += n
	}
}

// sendWithFaults sends seeded completions, and kills the leader among them.
func (r *completionRun) sendWithFaults(count int) {
	rng := rand.New(rand.NewPCG(*completionSeed, 0))
	var planned []*completion
	for n := range count {
		planned = append(planned, planCompletion(rng, n))
	}
	wait := r.sendAll(r.t.Context(), planned)
	r.awaitEnded(count * 4 / 10)
	leader := r.cluster.Leader()
	r.countExpired(leader)
	r.killedAt = time.Now()
	leader.Kill()
	r.awaitEnded(count * 6 / 10)
	r.cluster.StartAll()
	r.awaitEnded(count)
	wait()
	r.awaitNoHolds()
}

// killWhenSaturated stalls the provider until all permits are in use, and then kills the gateway.
func (r *completionRun) killWhenSaturated() {
	var planned []*completion
	for n := range completionClients {
		s := &plannedStream{name: fmt.Sprintf("k%06d", n), words: 1, actual: leastActual, delivered: make(chan struct{})}
		planned = append(planned, &completion{plannedStream: s, streamed: n%2 == 0})
	}
	ctx, cancel := context.WithCancel(r.t.Context())
	defer cancel()
	r.provider.stall.Lock()
	defer r.provider.stall.Unlock()
	wait := r.sendAll(ctx, planned)
	r.watchUntil("all permits are in use", 4*completionTTL, func(bool) bool { return r.provider.running() >= completionPermits })
	time.Sleep(time.Second) // for one too many to arrive
	r.process.Kill()
	cancel()
	wait()
	r.provider.locked(func() {
		for _, s := range planned {
			s.attempts[len(s.attempts)-1].orphaned = true
		}
	})
}

// finish waits until every hold was settled or charged, and returns the totals for the invoice.
func (r *completionRun) finish() map[string]tokenUsage {
	r.awaitNoHolds()
	due := time.Now().Add(completionIDTTL + 5*time.Second)
	r.watchUntil("expired holds are charged", time.Minute, func(bool) bool { return time.Now().After(due) })
	for _, nd := range r.cluster.Nodes {
		r.countExpired(nd)
	}
	totals := r.usage("--period", time.Now().UTC().Format(time.DateOnly))
	if totals == nil {
		r.t.Fatal("the totals could not be read")
	}
	return totals
}

// bills returns what became of an attempt, and what its gateway may have settled it at.
func (a *attempt) bills(terms gatewayTerms) (kind string, allowed []int) {
	cutOff := []int{terms.estimate}
	if terms.countsWords && a.streamed {
		for tokens := 1; tokens < leastActual; tokens++ {
			cutOff = append(cutOff, tokens)
		}
	}
	switch {
	case a.calls == 0 && a.status == 429:
		return "denied", []int{0}
	case a.calls == 0 && a.status == 503:
		return "refused without a leader", []int{0}
	case a.calls == 0 && (a.hungUp || a.orphaned):
		return "left before the provider had it", []int{0, terms.estimate} // the request may have been on its way
	case a.calls == 0:
		return "neither refused nor sent", nil
	case a.orphaned:
		return "running when the gateway was killed", []int{terms.estimate}
	case a.failure == failAtOnce && a.hungUp:
		return "left while the provider refused it", []int{0, terms.estimate}
	case a.failure == failAtOnce:
		return "refused by the provider", []int{0}
	case a.failure == failMidway && a.hungUp:
		return "left, and broken off by the provider", cutOff
	case a.failure == failMidway:
		if terms.countsWords && a.streamed {
			return "broken off by the provider", cutOff[1:] // not the estimate
		}
		return "broken off by the provider", []int{terms.estimate}
	case a.hungUp:
		return "left during the completion", append(cutOff, a.actual)
	}
	return "complete", []int{a.actual}
}

// mayBeLost reports whether a documented fault explains that an attempt was not settled.
func (r *completionRun) mayBeLost(a *attempt) bool {
	if a.orphaned {
		return true
	}
	if r.gateway.terms().retries {
		return false
	}
	if a.hungUp && !strings.Contains(a.body, "word ") { // Envoy may not have the hold's name yet
		return true
	}
	return a.ended.After(r.killedAt.Add(-2*time.Second)) && a.began.Before(r.killedAt.Add(10*time.Second))
}

// audit compares each attempt with its total, and returns what is wrong and how often each kind occurred.
func (r *completionRun) audit(totals map[string]tokenUsage) (problems []string, kinds map[string]int) {
	r.provider.mu.Lock()
	defer r.provider.mu.Unlock()
	terms := r.gateway.terms()
	kinds = map[string]int{}
	lost := map[string]int{}
	lostInAll := 0
	for tenant, a := range r.provider.attempts {
		kind, allowed := a.bills(terms)
		kinds[kind]++
		complain := func(format string, args ...any) {
			about := fmt.Sprintf("%s (%s, streamed %v, status %d): ", tenant, kind, a.streamed, a.status)
			problems = append(problems, about+fmt.Sprintf(format, args...))
		}
		if a.lost() {
			lost[kind]++
			lostInAll++
			allowed = []int{terms.estimate}
			if kind == "denied" || !r.mayBeLost(a) {
				complain("it was not settled")
			}
		}
		if !slices.Contains(allowed, totals[tenant].used) {
			complain("billed %d, want one of %v", totals[tenant].used, allowed[max(0, len(allowed)-3):])
		}
		if a.calls > 1 {
			complain("the provider got it %d times", a.calls)
		}
		if kind == "complete" && strings.Count(a.body, "word ") != a.words {
			complain("want %d words in %q", a.words, a.body)
		}
	}
	for tenant := range totals {
		if r.provider.attempts[tenant] == nil {
			problems = append(problems, fmt.Sprintf("%s has a bill and no request", tenant))
		}
	}
	if lostInAll > completionPermits+len(r.all)/10 {
		problems = append(problems, fmt.Sprintf("%d settlements were lost, which is more than the faults explain", lostInAll))
	}
	// The killed leader may have charged a few after its metric was read.
	if r.counted > lostInAll || r.counted < lostInAll-completionPermits {
		problems = append(problems, fmt.Sprintf("%d settlements were lost, and the nodes counted %d", lostInAll, r.counted))
	}
	if r.provider.overlap != completionPermits {
		problems = append(problems, fmt.Sprintf("at most %d completions ran at once, want %d", r.provider.overlap, completionPermits))
	}
	r.t.Logf("%d completions in %d requests, at most %d at once; %d settlements were lost, and the nodes counted %d",
		len(r.all), len(r.provider.attempts), r.provider.overlap, lostInAll, r.counted)
	for _, kind := range slices.SortedFunc(maps.Keys(kinds), func(a, b string) int { return cmp.Compare(kinds[b], kinds[a]) }) {
		r.t.Logf("%5d %s (%d lost)", kinds[kind], kind, lost[kind])
	}
	slices.Sort(problems)
	return problems, kinds
}

// testCompletions sends completions through a gateway, with hang-ups, provider errors and a leader kill.
func testCompletions(t *testing.T, gateway completionGateway) {
	r := startCompletionRun(t, gateway, "charge")
	r.sendWithFaults(*completionCount)
	r.killWhenSaturated()
	problems, kinds := r.audit(r.finish())
	for _, problem := range problems[:min(len(problems), 30)] {
		t.Error(problem)
	}
	for _, kind := range []string{"complete", "denied", "refused by the provider", "broken off by the provider", "left during the completion"} {
		if kinds[kind] == 0 {
			t.Errorf("no request was %s", kind)
		}
	}
}

// testAuditCanFail shows that the audit finds the completions that are free without on_expiry = "charge".
func testAuditCanFail(t *testing.T, gateway completionGateway) {
	r := startCompletionRun(t, gateway, "free")
	r.killWhenSaturated()
	problems, _ := r.audit(r.finish())
	unbilled := slices.DeleteFunc(slices.Clone(problems), func(p string) bool { return !strings.Contains(p, "billed 0,") })
	if len(problems) != completionPermits || len(unbilled) != completionPermits {
		t.Errorf("want %d completions without a bill, got %q", completionPermits, problems)
	}
}
