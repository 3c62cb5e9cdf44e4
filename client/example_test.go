package client_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"time"

	"limitd/client"
)

func Example() {
	limits, err := client.New(client.Options{Addrs: addrs})
	if err != nil {
		log.Fatal(err)
	}
	defer limits.Close()

	d, err := limits.Take(context.Background(), client.Request{Key: "user:42", Limit: "100/1m"})
	fmt.Println(d.Allowed, d.Remaining, err)
	// Output: true 99 <nil>
}

func ExampleClient_Do() {
	tokens := client.Request{Key: "tokens:beta", Limit: "log:200000/1h", Cost: 5000}
	err := limits.Do(ctx, tokens, time.Minute, func(ctx context.Context, hold *client.Hold) error {
		// Call the model with ctx, then report what it used.
		return hold.Report(client.Cost(1800))
	})

	d, _ := limits.Peek(ctx, tokens)
	fmt.Println(d.Remaining, err)
	// Output: 198200 <nil>
}

func ExampleClient_Reserve() {
	tokens := client.Request{Key: "tokens:acme", Limit: "log:200000/1h", Cost: 5000}
	hold, err := limits.Reserve(ctx, tokens, 5*time.Minute)
	if err != nil {
		log.Fatal(err) // a *client.DeniedError if there is no room
	}
	defer hold.Cancel(ctx)

	// Call the model, then charge what it used.
	err = hold.Commit(ctx, client.Cost(1800))

	d, _ := limits.Peek(ctx, tokens)
	fmt.Println(d.Remaining, err)
	// Output: 198200 <nil>
}

func ExampleClient_Acquire() {
	reports := client.Request{Key: "reports", Limit: "concurrent:2", MaxWait: 50 * time.Millisecond}
	permit, err := limits.Acquire(ctx, reports, 30*time.Second)
	if err != nil {
		log.Fatal(err)
	}
	defer permit.Cancel(ctx)

	// Work under permit.Context(), which ends if the permit is lost.
	fmt.Println(permit.Remaining, permit.Context().Err())
	// Output: 1 <nil>
}

func ExampleClient_Middleware() {
	local := client.NewLocalLimit(20, time.Minute)
	limited := limits.Middleware(func(r *http.Request) client.Request {
		return client.Request{Key: "ip:" + client.IPKey(r, 0), Limit: "60/1m", Fallback: local}
	}, client.MiddlewareOptions{})
	handler := limited(mux)

	var w *httptest.ResponseRecorder
	for range 61 {
		w = httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	}
	fmt.Println(w.Code, w.Header().Get("Retry-After"))
	// Output: 429 1
}

func ExampleSettlement() {
	signups := limits.Middleware(client.ByIP("signup", "log:3/1d", 0), client.MiddlewareOptions{
		Settle: func(status int) client.Settlement {
			if status == http.StatusUnprocessableEntity {
				return client.SettleFree
			}
			return client.SettleOK
		},
	})

	for _, status := range []int{201, 422, 422, 201, 201, 201} {
		w := httptest.NewRecorder()
		signups(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })).ServeHTTP(w, httptest.NewRequest("POST", "/", nil))
		fmt.Print(w.Code, " ")
	}
	// Output: 201 422 422 201 201 429
}

func ExampleClient_Stats() {
	limits, _ := client.New(client.Options{Addrs: addrs, Timeout: time.Minute})
	defer limits.Close()
	for range 3 {
		limits.Take(ctx, client.Request{Key: "counted", Limit: "2/1h"})
	}

	stats := limits.Stats()
	fmt.Println(stats.Allowed, stats.Denied, stats.Fallbacks, stats.Errors)
	// Output: 2 1 0 0
}

func ExampleTransport() {
	provider := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer provider.Close()

	paced := &http.Client{Transport: &client.Transport{
		Client: limits,
		Describe: func(r *http.Request) client.Request {
			return client.Request{Key: "out:" + r.URL.Host, Limit: "45/1s,burst=1"}
		},
	}}
	res, err := paced.Get(provider.URL)
	if err != nil {
		log.Fatal(err)
	}
	defer res.Body.Close()
	fmt.Println(res.Status)
	// Output: 200 OK
}

func Example_lease() {
	search := client.Request{Key: "search", Limit: "50000/1s", Lease: true}
	d, err := limits.Take(ctx, search)
	fmt.Println(d.Allowed, err)
	// Output: true <nil>
}
