package client

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"testing"
	"time"
)

// refusing is a provider that answers 429, and calls itself first.
type refusing func() (retryAfter string)

func (f refusing) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: 429, Header: http.Header{"Retry-After": {f()}}, Body: http.NoBody}, nil
}

// sendOnce returns what the transport has reported, and its error.
func sendOnce(ctx context.Context, c *Client, q Request, provider refusing) (reported, err error) {
	paced := &Transport{
		Client: c, Base: provider, MaxTries: 1,
		Describe: func(*http.Request) Request { return q }, OnError: func(_ *http.Request, err error) { reported = err },
	}
	_, err = paced.RoundTrip(must(http.NewRequestWithContext(ctx, "GET", "http://127.0.0.1/", nil)))
	return reported, err
}

func TestTransportSharesAPauseOnItsLastTryAndAfterCancellation(t *testing.T) {
	r := newRig(t, Options{})
	for asked, want := range map[string]time.Duration{"30": 30 * time.Second, "2.5": 2500 * time.Millisecond, "99999999999": time.Hour, "soon": time.Second, "": time.Second} {
		q := Request{Limits: []Limit{{Key: "a" + asked, Limit: "60/1m"}, {Key: "b" + asked, Limit: "Token:60/1m"}}}
		ctx, cancel := context.WithCancel(t.Context())
		reported, err := sendOnce(ctx, r.Client, q, func() string { cancel(); return asked })
		is(t, reported, nil)
		is(t, err, nil)
		for _, l := range q.Limits {
			equal(t, must(r.Peek(t.Context(), Request{Key: l.Key, Limit: l.Limit})).RetryAfter, want)
		}
	}
	reported, _ := sendOnce(t.Context(), r.Client, Request{Key: "k", Limit: "log:9/1h"}, func() string { return "1" })
	is(t, reported, errNotShared)
}

func TestAFallbackDoesNotSendDuringAPause(t *testing.T) {
	r, q := newRig(t, Options{}), Request{Key: "k", Limit: "60/1m", Fallback: AdmitAll}
	r.cluster.Down.Store(true)
	c := r.impatient()
	reported, _ := sendOnce(t.Context(), c, q, func() string { return "30" })
	is(t, reported, ErrUnavailable)

	q.MaxWait = 29 * time.Second
	_, err := sendOnce(t.Context(), c, q, nil)
	equal(t, denial(t, err).RetryAfter, 30*time.Second)

	q.MaxWait = 0
	c.sleep = r.sleep
	_, err = sendOnce(t.Context(), c, q, func() string { equal(t, r.elapsed() >= 30*time.Second, true); return "" })
	is(t, err, nil)
}

func TestAPauseThatIsNotSharedStillStopsThisProcess(t *testing.T) {
	r := newRig(t, Options{})
	login := func(user string) Request { return Request{Policy: "search", Attrs: Attrs{"user": user, "ip": "::1"}} }
	must(r.do(t.Context(), false, "RL.POLICY", "SET", `policy.search.rule = [{ name = "r", by = ["user", "ip"], limits = "100/1s" }]`))
	for _, q := range []Request{login("ann"), login("bob"), {Key: "a", Limit: "log:9/1h"}, {Key: "b", Limit: "leaky:9/1s,queue=9"}} {
		q.MaxWait = 29 * time.Second
		reported, err := sendOnce(t.Context(), r.Client, q, func() string { return "30" })
		is(t, reported, errNotShared)
		is(t, err, nil)
		_, err = sendOnce(t.Context(), r.Client, q, nil)
		equal(t, denial(t, err).RetryAfter, 30*time.Second)
	}

	first, second := login("cy"), login("cy")
	first.FallbackKey, second.FallbackKey, second.Attrs["ip"], second.MaxWait = "cy", "cy", "192.0.2.1", time.Second
	_, err := sendOnce(t.Context(), r.Client, first, func() string { return "30" })
	is(t, err, nil)
	_, err = sendOnce(t.Context(), r.Client, second, func() string { return "" })
	equal(t, denial(t, err).RetryAfter, 30*time.Second)
}

// answering is a provider that gives one answer to every request.
type answering struct {
	status, requests int
	retryAfter       string
}

func (p *answering) RoundTrip(*http.Request) (*http.Response, error) {
	p.requests++
	return &http.Response{StatusCode: p.status, Header: http.Header{"Retry-After": {p.retryAfter}}, Body: http.NoBody}, nil
}

func TestPauseReadsAnotherProvidersSignal(t *testing.T) {
	r := newRig(t, Options{})
	pause := func(res *http.Response) (time.Duration, bool) { return 20 * time.Second, res.StatusCode != 429 }
	for status, want := range map[int]struct {
		requests int
		pause    time.Duration
	}{420: {2, 20 * time.Second}, 200: {1, 20 * time.Second}, 500: {1, 20 * time.Second}, 429: {2, 30 * time.Second}} {
		q, provider := Request{Key: strconv.Itoa(status), Limit: "60/1m"}, &answering{status: status, retryAfter: "30"}
		paced := &Transport{Client: r.Client, Base: provider, MaxTries: 2, Pause: pause, Describe: func(*http.Request) Request { return q }}
		res := must(paced.RoundTrip(must(http.NewRequest("POST", "http://127.0.0.1/", nil))))
		equal(t, provider.requests, want.requests)
		equal(t, res.Header.Get("X-Should-Retry"), "")
		equal(t, must(r.Peek(t.Context(), q)).RetryAfter, want.pause)
	}
}

func TestTransportInsideALibraryThatRetries(t *testing.T) {
	r, q := newRig(t, Options{}), Request{Key: "k", Limit: "60/1m"}
	send := func(retries string, provider *answering) string {
		out := must(http.NewRequest("POST", "http://127.0.0.1/", nil))
		out.Header.Set("X-Stainless-Retry-Count", retries)
		res := must((&Transport{Client: r.Client, Base: provider, Describe: func(*http.Request) Request { return q }}).RoundTrip(out))
		return fmt.Sprint(res.StatusCode, "|", provider.requests, "|", res.Header.Get("X-Should-Retry"), "|", res.Header.Get("Retry-After"))
	}
	equal(t, send("0", &answering{status: 500}), "500|1||")
	equal(t, send("0", &answering{status: 429}), "429|5|false|")
	equal(t, send("1", &answering{status: 429}), "429|1||")
	equal(t, send("4", &answering{status: 429}), "429|1|false|")
	equal(t, send("0", &answering{status: 429, retryAfter: "900"}), "429|1|false|900")
	q.MaxWait = time.Second
	equal(t, send("0", &answering{status: 200}), "429|0|false|900")
}
