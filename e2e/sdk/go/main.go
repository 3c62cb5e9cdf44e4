// Command go plays the calls of sdk/scenarios.json on the Go client. See sdk/README.md.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"log"
	"net/http"
	"os"
	"sync"
	"time"

	"limitd/client"
)

type settings struct {
	Name, Fallback    string
	Addrs             []string
	TimeoutMS         int64 `json:"timeout_ms"`
	FallbackTimeoutMS int64 `json:"fallback_timeout_ms"`
	LocalCount        int64 `json:"local_count"`
}

type call struct {
	Client                       settings
	Op, Key, Limit, Policy, Gate string
	Work                         string
	Attributes                   client.Attrs
	Cost, Actual                 int64
	Actuals                      map[string]int64
	MaxWaitMS                    int64 `json:"max_wait_ms"`
	TTLMS                        int64 `json:"ttl_ms"`
	Proxies                      *int
}

type session struct {
	*client.Client
	fallback *client.LocalLimit
}

var (
	mu        sync.Mutex
	sessions  = map[string]session{}
	errRaised = errors.New("raised")
)

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func (s settings) open() session {
	mu.Lock()
	defer mu.Unlock()
	if _, ok := sessions[s.Name]; !ok {
		c, err := client.New(client.Options{Addrs: s.Addrs, Timeout: millis(s.TimeoutMS), FallbackTimeout: millis(s.FallbackTimeoutMS)})
		if err != nil {
			log.Fatal(err)
		}
		fallbacks := map[string]*client.LocalLimit{"open": client.AdmitAll, "local": client.NewLocalLimit(max(1, s.LocalCount), time.Hour)}
		sessions[s.Name] = session{c, fallbacks[s.Fallback]}
	}
	return sessions[s.Name]
}

func (c *call) request() client.Request {
	return client.Request{
		Key: c.Key, Limit: c.Limit, Policy: c.Policy, Attrs: c.Attributes, Cost: c.Cost,
		MaxWait: millis(c.MaxWaitMS), Fallback: c.Client.open().fallback,
	}
}

func (c *call) run(ctx context.Context) (client.Decision, error) {
	limits, ttl := c.Client.open(), millis(c.TTLMS)
	switch c.Op {
	case "take":
		return limits.Take(ctx, c.request())
	case "reserve":
		hold, err := limits.Reserve(ctx, c.request(), ttl)
		if err != nil {
			return client.Decision{}, err
		}
		return hold.Decision, c.work(ctx, hold)
	}
	permit, err := limits.Acquire(ctx, c.request(), ttl)
	if err != nil {
		return client.Decision{}, err
	}
	return permit.Decision, c.work(permit.Context(), permit.Hold)
}

func (c *call) work(ctx context.Context, hold *client.Hold) error {
	if c.Gate != "" {
		res, err := http.Get(c.Gate)
		if err != nil {
			log.Fatal(err)
		}
		res.Body.Close()
	}
	if c.Work == "await_loss" {
		<-ctx.Done()
		return context.Cause(ctx)
	}
	defer hold.Cancel(ctx)
	var costs []client.CommitOption
	for name, n := range c.Actuals {
		costs = append(costs, client.CostOf(name, n))
	}
	switch {
	case c.Work == "raise":
		return errRaised
	case c.Work == "commit" && costs == nil:
		costs = append(costs, client.Cost(c.Actual))
	}
	return hold.Commit(ctx, costs...)
}

func answer(d client.Decision, err error) map[string]any {
	_, denied := errors.AsType[*client.DeniedError](err)
	kind := "invalid"
	switch {
	case err == nil:
		retry := d.RetryAfter.Milliseconds()
		if d.RetryAfter == client.Never {
			retry = -1
		}
		return map[string]any{"allowed": d.Allowed, "limit": d.Limit, "remaining": d.Remaining, "reason": d.Reason, "rule": d.Rule, "retry_after_ms": retry}
	case denied:
		kind = "denied"
	case err == errRaised:
		kind = "raised"
	case errors.Is(err, client.ErrHoldLost):
		kind = "lost"
	case errors.Is(err, client.ErrUnavailable):
		kind = "unavailable"
	}
	return map[string]any{"error": kind}
}

func main() {
	http.HandleFunc("POST /call", func(w http.ResponseWriter, r *http.Request) {
		var c call
		if err := json.NewDecoder(r.Body).Decode(&c); err != nil {
			log.Fatal(err)
		}
		json.NewEncoder(w).Encode(answer(c.run(r.Context())))
	})
	http.HandleFunc("GET /app", func(w http.ResponseWriter, r *http.Request) {
		var c call
		if err := json.Unmarshal([]byte(r.Header.Get("X-Call")), &c); err != nil {
			log.Fatal(err)
		}
		limited := c.Client.open().Middleware(func(r *http.Request) client.Request {
			if c.Proxies != nil {
				c.Key += client.IPKey(r, *c.Proxies)
			}
			return c.request()
		}, client.MiddlewareOptions{})
		limited(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
