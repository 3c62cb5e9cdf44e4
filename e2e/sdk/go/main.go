// Command go plays the calls of sdk/scenarios.json on the Go client. See sdk/README.md.
package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"limitd/client"
)

type settings struct {
	Name, Fallback, User, Password string
	TLS                            bool
	CloseTimeoutMS                 int64 `json:"close_timeout_ms"`
	Addrs                          []string
	TimeoutMS                      int64 `json:"timeout_ms"`
	AttemptTimeoutMS               int64 `json:"attempt_timeout_ms"`
	FallbackTimeoutMS              int64 `json:"fallback_timeout_ms"`
	FollowLeader                   *bool `json:"follow_leader"`
	LocalCount                     int64 `json:"local_count"`
}

type call struct {
	Client                       settings
	Op, Key, Limit, Policy, Gate string
	Work, Stream                 string
	ReportFirst                  bool `json:"report_first"`
	AfterLoss                    bool `json:"after_loss"`
	Workers, Jobs                int64
	Attributes                   client.Attrs
	Cost, Actual                 int64
	Actuals                      map[string]int64
	MaxWaitMS                    int64 `json:"max_wait_ms"`
	TTLMS                        int64 `json:"ttl_ms"`
	Proxies                      *int
	Limits                       []client.Limit
	Refund                       bool
	Settle                       map[int]client.Settlement
	Status                       int
	Outcome, Refusal             string
	further
}

type session struct {
	*client.Client
	fallback *client.LocalLimit
	ctx      context.Context
	abort    func()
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
		o := client.Options{
			Addrs: s.Addrs, Username: s.User, Password: s.Password,
			Timeout: millis(s.TimeoutMS), FallbackTimeout: millis(s.FallbackTimeoutMS), CloseTimeout: millis(s.CloseTimeoutMS),
			AttemptTimeout:      millis(s.AttemptTimeoutMS),
			DisableFollowLeader: s.FollowLeader != nil && !*s.FollowLeader,
		}
		if s.TLS {
			o.TLS = &tls.Config{}
		}
		c, err := client.New(o)
		if err != nil {
			log.Fatal(err)
		}
		fallbacks := map[string]*client.LocalLimit{"open": client.AdmitAll, "local": client.NewLocalLimit(max(1, s.LocalCount), time.Hour)}
		ctx, abort := context.WithCancel(context.Background())
		sessions[s.Name] = session{c, fallbacks[s.Fallback], ctx, abort}
	}
	return sessions[s.Name]
}

// abort cancels the running calls of a client, but not later ones.
func (s settings) abort() {
	mu.Lock()
	defer mu.Unlock()
	session := sessions[s.Name]
	session.abort()
	session.ctx, session.abort = context.WithCancel(context.Background())
	sessions[s.Name] = session
}

func (c *call) request() client.Request {
	return client.Request{
		Key: c.Key, Limit: c.Limit, Limits: c.Limits, Policy: c.Policy, Attrs: c.Attributes, Cost: c.Cost, ID: c.ID,
		MaxWait: millis(c.MaxWaitMS), Fallback: c.Client.open().fallback,
	}
}

func (c *call) run() (d client.Decision, err error) {
	limits := c.Client.open()
	switch c.Op {
	case "take":
		return limits.Take(limits.ctx, c.request())
	case "peek":
		return limits.Peek(limits.ctx, c.request())
	case "drain":
		return limits.Drain(limits.ctx, c.Key, c.Limit, c.To, millis(c.ForMS))
	}
	var held *client.Hold
	var stream io.ReadCloser
	err = limits.Do(limits.ctx, c.request(), millis(c.TTLMS), func(ctx context.Context, hold *client.Hold) error {
		held, d = hold, hold.Decision
		if c.Work == "stream" {
			stream = hold.Stream(&source{call: c, hold: hold})
			return nil
		}
		return c.work(ctx, hold)
	})
	switch {
	case err != nil:
	case c.Work == "late_report":
		err = held.Report(client.Cost(c.Actual))
	case c.Work == "stream":
		err = c.consume(stream)
	}
	return d, err
}

func (c *call) passGate() {
	if c.Gate != "" {
		res, err := http.Get(c.Gate)
		if err != nil {
			log.Fatal(err)
		}
		res.Body.Close()
	}
}

func (c *call) work(ctx context.Context, hold *client.Hold) error {
	if c.ReportFirst {
		c.report(hold)
	}
	c.passGate()
	if c.AfterLoss {
		<-ctx.Done()
	}
	var costs []client.CommitOption
	for name, n := range c.Actuals {
		costs = append(costs, client.CostOf(name, n))
	}
	switch c.Work {
	case "await_loss", "await_abort":
		<-ctx.Done()
		return context.Cause(ctx)
	case "raise":
		return errRaised
	case "commit":
		if costs == nil {
			costs = append(costs, client.Cost(c.Actual))
		}
		return hold.Report(costs...)
	}
	return nil
}

func (c *call) report(hold *client.Hold) {
	for name, n := range c.Actuals {
		hold.Report(client.CostOf(name, n))
	}
	if c.Outcome != "" {
		hold.Report(client.Outcome(c.Outcome == "ok"))
	}
}

// source has three items of one byte.
type source struct {
	call *call
	hold *client.Hold
	read int
}

func (s *source) Read([]byte) (int, error) {
	s.read++
	switch {
	case s.call.Stream == "fail_first" || s.call.Stream == "fail" && s.read == 2:
		return 0, errRaised
	case s.call.Stream == "block" && s.read == 2:
		s.call.passGate()
	case s.read == 3 && s.call.Actuals != nil:
		s.call.report(s.hold)
	case s.read == 3:
		return 1, s.hold.Report(client.Cost(s.call.Actual))
	case s.read > 3:
		return 0, io.EOF
	}
	return 1, nil
}

func (s *source) Close() error { return nil }

func (c *call) consume(stream io.ReadCloser) error {
	defer stream.Close()
	if _, err := stream.Read(make([]byte, 1)); err != nil {
		return err
	}
	if c.Stream != "block" {
		c.passGate()
	}
	if c.Stream == "drop" {
		return stream.Close()
	}
	_, err := io.Copy(io.Discard, stream)
	return err
}

// compete runs the call's workers.
func (c *call) compete() map[string]any {
	var counts sync.Mutex
	var begun, running, overlap int64
	count := func(fn func()) {
		counts.Lock()
		defer counts.Unlock()
		fn()
	}
	limits, jobs, failures := c.Client.open(), make([]int64, c.Workers), make([]error, c.Workers)
	var workers sync.WaitGroup
	for i := range jobs {
		workers.Go(func() {
			for more := true; more && failures[i] == nil; {
				failures[i] = limits.Do(limits.ctx, c.request(), millis(c.TTLMS), func(context.Context, *client.Hold) error {
					count(func() {
						begun, running = begun+1, running+1
						more, overlap = begun <= c.Jobs, max(overlap, running)
					})
					if more {
						jobs[i]++
						time.Sleep(5 * time.Millisecond)
					}
					count(func() { running-- })
					return nil
				})
			}
		})
	}
	workers.Wait()
	if err := errors.Join(failures...); err != nil {
		return answer(client.Decision{}, err)
	}
	return map[string]any{"fewest": slices.Min(jobs), "overlap": overlap}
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
	case errors.Is(err, context.Canceled):
		kind = "aborted"
	case errors.Is(err, client.ErrHoldLost):
		kind = "lost"
	case errors.Is(err, client.ErrUnavailable):
		kind = "unavailable"
	}
	return map[string]any{"error": kind}
}

func (c *call) middlewareOptions() (o client.MiddlewareOptions) {
	if c.Settle != nil {
		o.PermitTTL = millis(c.TTLMS)
		o.Settle = func(status int) client.Settlement {
			if c.Settle[status] == "" {
				panic(errRaised)
			}
			return c.Settle[status]
		}
	}
	if c.Refusal != "" {
		o.OnRefusal = c.refuse
	}
	return o
}

func (c *call) refuse(w http.ResponseWriter, _ *http.Request, _ client.Refusal) {
	if c.Refusal == "raise" {
		panic(errRaised)
	}
	w.Header().Set("Content-Type", "text/html")
	io.WriteString(w, "refused")
}

// ServeHTTP is the handler behind the middleware.
func (c *call) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	defer func() { // as the frameworks of the other languages do
		if recover() != nil {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}()
	if permit, ok := client.PermitFrom(r.Context()); ok {
		if err := c.work(r.Context(), permit.Hold); err != nil {
			panic(err)
		}
		if c.Outcome != "" {
			permit.Report(client.Outcome(c.Outcome == "ok"))
		}
	}
	if c.Status != 0 {
		w.WriteHeader(c.Status)
	}
}

func main() {
	http.HandleFunc("POST /{verb}", func(w http.ResponseWriter, r *http.Request) {
		var c call
		if err := json.NewDecoder(r.Body).Decode(&c); err != nil {
			log.Fatal(err)
		}
		limits, out := c.Client.open(), json.NewEncoder(w)
		switch verb := r.PathValue("verb"); {
		case verb == "call" && c.Workers > 0:
			out.Encode(c.compete())
			return
		case verb == "call":
			out.Encode(c.play())
			return
		case verb == "abort":
			c.Client.abort()
		case verb == "close":
			limits.Close()
		}
		stats := limits.Stats()
		out.Encode(map[string]any{
			"allowed": stats.Allowed, "denied": stats.Denied, "fallbacks": stats.Fallbacks, "errors": stats.Errors,
			"pending_commits": stats.PendingCommits, "lost_commits": stats.LostCommits,
		})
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
		}, c.middlewareOptions())
		defer func() { // a panic of OnRefusal
			if recover() != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}()
		limited(&c).ServeHTTP(w, r)
	})
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), nil))
}
