package webhook

import (
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"limitd/limiter"
)

func TestANewWebhookStartsWhenItWasLoaded(t *testing.T) {
	c, rec := newCluster(t, nil), newReceiver(t, nil)
	c.ban("api", "before")
	c.Advance(time.Hour)
	n := c.start(rec.hook("a"))
	c.ban("api", "early") // before the node has a cursor
	n.leads.Store(true)
	rec.await("early")
	c.ban("api", "late")
	rec.await("early late")
}

func TestFailuresAreRetriedInOrderUnderOneID(t *testing.T) {
	c, elsewhere := newCluster(t, nil), newReceiver(t, nil)
	rec := newReceiver(t, func(n int, w http.ResponseWriter, r *http.Request) {
		switch n {
		case 0:
			panic(http.ErrAbortHandler)
		case 1:
			http.Redirect(w, r, elsewhere.url, http.StatusTemporaryRedirect)
		case 2:
			w.WriteHeader(http.StatusGone)
		case 3:
			w.Header().Set("Long", strings.Repeat("x", 2*maxResponse))
		case 4: // a success whose body has no end
			for r.Context().Err() == nil {
				w.Write(make([]byte, 4096))
			}
		case 5: // a success whose body never comes
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}
	})
	h := rec.hook("a")
	h.URL = strings.Replace(h.URL, "//", "//ann:hunter2@", 1) + "/hunter2?token=hunter2"
	n := c.lead(h)
	c.ban("api", "a", "b", "c")
	got := rec.await("a a a a a b c")
	for i, r := range got {
		if same := r.header.Get("Webhook-Id") == got[0].header.Get("Webhook-Id"); same != (i < 5) {
			t.Errorf("request %d has the ID %s", i, r.header.Get("Webhook-Id"))
		}
	}
	if auth := got[0].header.Get("Authorization"); auth != "Basic YW5uOmh1bnRlcjI=" {
		t.Errorf("Authorization: %s", auth)
	}
	eventually(t, "the counts", func() bool { return n.stats(0) == Stats{Name: "a", Delivered: 3, Failed: 4} })
	if len(elsewhere.all()) > 0 || !c.logged("redirects are not followed") || c.logged("hunter2") {
		t.Errorf("%d requests followed the redirect; log:\n%s", len(elsewhere.all()), &c.log)
	}
}

func TestAnAttemptTimesOut(t *testing.T) {
	c := newCluster(t, nil)
	rec := newReceiver(t, func(_ int, _ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	n := c.start()
	n.pace.attempt = 20 * time.Millisecond
	n.Configure([]Hook{rec.hook("a")})
	n.leads.Store(true)
	c.ban("api", "a")
	eventually(t, "a retry", func() bool { return n.stats(0).Failed > 1 && c.logged("no response within 20ms") })
}

func TestAHangingReceiverDelaysOnlyItsWebhook(t *testing.T) {
	c, good := newCluster(t, nil), newReceiver(t, nil)
	hanging := newReceiver(t, func(_ int, _ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	n := c.lead(hanging.hook("hanging"), good.hook("good"))
	c.ban("api", "a", "b")
	hanging.await("a")
	good.await("a b")
	c.awaitStored("good")
	c.Advance(time.Minute)
	eventually(t, "the lag", func() bool { return n.stats(0).Lag == time.Minute && n.stats(1).Lag == 0 })
	n.leads.Store(false)
	eventually(t, "no lag on a follower", func() bool { return n.stats(0).Lag == 0 })
}

func TestFilters(t *testing.T) {
	c, byPolicy, byBoth := newCluster(t, nil), newReceiver(t, nil), newReceiver(t, nil)
	first, second := byPolicy.hook("a"), byBoth.hook("b")
	first.Policies, second.Policies, second.Events = []string{"api", "apy"}, []string{"sms"}, []string{"ban"}
	c.lead(first, second)
	eventually(t, "a warning", func() bool { return c.logged(`does not exist" webhook=a policy=apy`) })
	c.ban("sms", "sms")
	c.ban("api", "api")
	c.run(limiter.CommandUnban, "sms", "", "user=sms")
	c.ban("*", "all")
	c.run(limiter.CommandPolicySet, `policy.sms.rule = [{name = "r", by = "user", limits = "2/1h"}]`, "", "")
	c.ban("*", "end")
	byPolicy.await("api all policy end")
	byBoth.await("sms all end")
}

func TestEverySecretSigns(t *testing.T) {
	const next = "whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYX"
	c, rec := newCluster(t, nil), newReceiver(t, nil)
	h := rec.hook("a")
	h.Keys, _ = ParseSecrets(next + " " + secret)
	c.lead(h)
	c.ban("api", "a")
	r := rec.await("a")[0]
	if r.verify(next) != nil || r.verify(strings.Replace(next, "AAEC", "AAED", 1)) == nil {
		t.Errorf("signatures: %v", r.header)
	}
}

func TestTheNextLeaderResumes(t *testing.T) {
	var full atomic.Bool
	c := newCluster(t, func(cfg *limiter.Config) { cfg.DiskLow = full.Load })
	rec := newReceiver(t, nil)
	old, next := c.lead(rec.hook("a")), c.start(rec.hook("a"))
	c.ban("api", "a", "b")
	full.Store(true)
	c.awaitStored("a")
	old.Close()
	full.Store(false)
	c.ban("api", "c")
	c.do(limiter.Call{Op: limiter.FlushAll})
	c.Advance(time.Hour)
	next.leads.Store(true)
	rec.await("a b c")
}

func TestARemovedWebhookResumesUntilItsCursorIsDropped(t *testing.T) {
	c, rec := newCluster(t, nil), newReceiver(t, nil)
	n := c.lead(rec.hook("a"))
	c.awaitStored("a")
	for i, name := range []string{"kept", "dropped"} {
		n.Configure(nil)
		c.ban("api", name)
		c.Advance(time.Hour)
		for _, other := range numbered(name, 63+i) {
			if _, err := c.Leader.OpenCursors([]limiter.WebhookStart{{Name: other, Loaded: time.Now()}}); err != nil {
				t.Fatal(err)
			}
		}
		n.Configure([]Hook{rec.hook("a")})
		c.ban("api", "after-"+name)
		eventually(t, "the delivery", func() bool { return n.stats(0).Delivered == uint64(2-i) })
	}
	rec.await("kept after-kept after-dropped")
}

func TestDroppedEventsAreCounted(t *testing.T) {
	c, rec := newCluster(t, nil), newReceiver(t, nil)
	hooks := []Hook{rec.hook("admin"), rec.hook("thresholds")}
	hooks[0].Events, hooks[1].Events = []string{"unban"}, []string{"threshold", "low"}
	old := c.lead(hooks...)
	c.awaitStored("admin")
	old.Close()
	c.ban("api", numbered("u", 10_006)...)
	c.run(limiter.CommandUnban, "api", "", "user=u0")
	n := c.lead(hooks...)
	rec.await("u0")
	c.awaitStored("thresholds")
	if n.stats(0).Missed != 7 || n.stats(1).Missed != 0 || !c.logged("dropped events") {
		t.Errorf("%+v, %+v", n.stats(0), n.stats(1))
	}
}

// Leaders of different releases must give an event the same ID.
func TestDeliveryIDs(t *testing.T) {
	e := limiter.Event{ID: 7, Time: time.UnixMilli(1804587164001), Type: "low", Policy: "api", Rule: "quota", Key: "customer=acme", Value: 80}
	m, _ := newMessage("billing", &e)
	if m.id != "msg_7_ef1de2396b55bfafec45a8bc" {
		t.Errorf("got %s", m.id)
	}
	e.Time = e.Time.Add(time.Millisecond)
	if reused, _ := newMessage("billing", &e); reused.id == m.id {
		t.Error("a later event under the same ID has the same delivery ID")
	}
}

func TestBackoff(t *testing.T) {
	for _, tc := range []struct {
		failures    int
		retryAfter  string
		least, most time.Duration
	}{
		{1, "", 187 * time.Millisecond, 250 * time.Millisecond},
		{3, "soon", 750 * time.Millisecond, time.Second},
		{1 << 30, "-1", 45 * time.Second, time.Minute},
		{1, "7", 7 * time.Second, 7 * time.Second},
		{1, "4000000000", time.Minute, time.Minute},
		{1, "Fri, 31 Dec 9999 23:59:59 GMT", time.Minute, time.Minute},
	} {
		if got := defaultPace.backoff(tc.failures, parseRetryAfter(tc.retryAfter)); got < tc.least || got > tc.most {
			t.Errorf("%+v: %v", tc, got)
		}
	}
}

func TestDigestIgnoresOnlyOrder(t *testing.T) {
	a, b := Hook{Name: "a", Events: []string{"low", "ban"}}, Hook{Name: "b"}
	want := digest([]Hook{a, b})
	if digest([]Hook{b, {Name: "a", Events: []string{"ban", "low"}}}) != want {
		t.Error("the order matters")
	}
	for _, other := range []Hook{{Name: "c"}, {Name: "b", URL: "x"}, {Name: "b", Keys: [][]byte{{1}}}, {Name: "b", Events: []string{"x"}}, {Name: "b", Policies: []string{"x"}}} {
		if digest([]Hook{a, other}) == want {
			t.Errorf("%+v is taken for %+v", other, b)
		}
	}
}

func TestEveryDocumentedTypeCanBeSelected(t *testing.T) {
	page, err := os.ReadFile("../../docs/events.md")
	cells := regexp.MustCompile("(?m)^\\| `.*?\\|").FindAll(page, -1)
	if err != nil || len(cells) == 0 {
		t.Fatalf("no table of types: %v", err)
	}
	for _, cell := range cells {
		for _, kind := range strings.FieldsFunc(string(cell), func(r rune) bool { return strings.ContainsRune("|`, ", r) }) {
			if !slices.Contains(EventTypes, kind) {
				t.Errorf("EventTypes lacks %s", kind)
			}
		}
	}
}

func FuzzParseSecrets(f *testing.F) {
	f.Add(secret + " " + secret)
	f.Fuzz(func(t *testing.T, text string) {
		keys, err := ParseSecrets(text)
		if err == nil && (len(keys) == 0 || slices.ContainsFunc(keys, func(k []byte) bool { return len(k) < minKey })) {
			t.Errorf("accepted %q", text)
		}
	})
}
