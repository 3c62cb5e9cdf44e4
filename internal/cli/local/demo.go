package local

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/client"
	"limitd/examples/policies"
	single "limitd/internal/client"
)

const (
	demoLength   = 10 * time.Minute
	demoMaxRate  = 200 // calls per second
	demoInFlight = 32
)

// demo loads the example policies and sends traffic, until ctx ends or for demoLength.
// It stops calling a node that has exited, because another cluster may take its port.
func demo(ctx context.Context, nodes []*child, say func(string)) error {
	ctx, cancel := context.WithTimeout(ctx, demoLength)
	defer cancel()
	// The comment tells the demo's document from a user's copy of the examples.
	document := "# Loaded by limitd local --demo.\n\n" + policies.Document()
	stored, err := callAlive(ctx, nodes, single.Timeout, "RL.POLICY", "GET")
	if stored == nil && (err == nil || errors.Is(err, redis.Nil)) {
		stored = document
		_, err = callAlive(ctx, nodes, single.Timeout, "RL.POLICY", "SET", document, "IFVERSION", 0)
	}
	if err != nil {
		return fmt.Errorf("load the example policies: %w", err)
	}
	var clients []*client.Client
	for _, n := range nodes {
		c, err := client.New(client.Options{Addrs: []string{n.node.RESP}})
		if err != nil {
			return err
		}
		defer c.Close()
		context.AfterFunc(n.alive, func() { c.Close() })
		clients = append(clients, c)
	}
	say(fmt.Sprintf("sending up to %d calls a second for %.0f minutes", demoMaxRate, demoLength.Minutes()))
	usePolicies := true
	for second := 0.0; ctx.Err() == nil; second++ {
		if usePolicies && err == nil && stored != document {
			usePolicies = false
			say("this cluster has other policies; leaving them alone and using only keys that start with demo:")
		}
		var open []*client.Client
		for i, n := range nodes {
			if n.alive.Err() == nil {
				open = append(open, clients[i])
			}
		}
		if open == nil {
			return errNoNodes
		}
		demoSecond(ctx, open, second, usePolicies)
		if usePolicies {
			stored, err = callAlive(ctx, nodes, time.Second, "RL.POLICY", "GET")
		}
	}
	return nil
}

var errNoNodes = errors.New("all nodes have died")

// callAlive sends a command to the first node that has not exited.
func callAlive(ctx context.Context, nodes []*child, timeout time.Duration, args ...any) (any, error) {
	for _, n := range nodes {
		if n.alive.Err() == nil {
			return single.Client{Addr: n.node.RESP}.Call(ctx, timeout, args...)
		}
	}
	return nil, errNoNodes
}

// demoSecond sends one second of ordinary users, with a wave of abuse every 40 seconds.
func demoSecond(ctx context.Context, clients []*client.Client, second float64, usePolicies bool) {
	ordinary := 0.55 + 0.1*math.Sin(second/11)
	abuse := 0.02 + 0.2*math.Pow(math.Sin((second+14)*math.Pi/40), 12)
	tick := time.NewTicker(time.Second / demoMaxRate)
	defer tick.Stop()
	slots := make(chan struct{}, demoInFlight)
	var calls sync.WaitGroup
	defer calls.Wait()
	for i := 0; i < demoMaxRate && ctx.Err() == nil; i++ {
		<-tick.C
		x := rand.Float64()
		if x > ordinary+abuse {
			continue
		}
		r := ordinaryCall()
		if x < abuse {
			r = abusiveCall()
		}
		if !usePolicies && r.Policy != "" {
			r = client.Request{Key: someone("demo:user:", 500), Limit: "60/1m"}
		}
		slots <- struct{}{}
		calls.Go(func() {
			// Errors are expected, because people kill nodes during the demo. The console shows them.
			if c := clients[i%len(clients)]; r.Policy != "login" && r.Policy != "api" && r.Policy != "llm" {
				c.Take(ctx, r)
			} else if hold, err := c.Reserve(ctx, r, 10*time.Second); err == nil {
				hold.Commit(ctx, client.Outcome(x >= abuse))
			}
			<-slots
		})
	}
}

func someone(prefix string, of int) string { return fmt.Sprint(prefix, 1+rand.N(of)) }

func check(policy string, attrs client.Attrs) client.Request {
	return client.Request{Policy: policy, Attrs: attrs}
}

func ordinaryCall() client.Request {
	user, ip := someone("user-", 2000), fmt.Sprintf("198.18.%d.%d", rand.N(256), rand.N(256))
	switch n := rand.N(200); {
	case n < 1:
		return check("otp", client.Attrs{"phone": fmt.Sprintf("01712%06d", rand.N(1_000_000)), "ip": ip})
	case n < 5:
		return check("bots", client.Attrs{"ip": ip, "suspicion": []string{"low", "low", "medium"}[rand.N(3)]})
	case n < 25:
		return check("bots", client.Attrs{"ip": ip})
	case n < 45:
		return check("geocode", client.Attrs{"user": user})
	case n < 70:
		return check("login", client.Attrs{"user": user, "ip": ip})
	case n < 80:
		return check("llm", client.Attrs{"tenant": someone("tenant-", 40), "tokens": someone("", 4000), "cents": "2"})
	case n < 140:
		return check("api", client.Attrs{"key": someone("key-", 200), "plan": "pro"})
	}
	return check("search", client.Attrs{"user": user, "ip": ip})
}

func abusiveCall() client.Request {
	switch n := rand.N(20); {
	case n < 9:
		return check("search", client.Attrs{"ip": "203.0.113.7"})
	case n < 11:
		return check("search", client.Attrs{"user": "price-watcher"})
	case n < 15:
		return check("login", client.Attrs{"user": []string{"admin", "admin", "root"}[rand.N(3)], "ip": someone("198.51.100.", 9)})
	case n < 18:
		return check("api", client.Attrs{"key": "trial", "plan": "free"})
	}
	return client.Request{Key: "demo:export:acme", Limit: "log:5/1m"}
}

// startDemo runs the demo in the background and returns its messages.
func (l *local) startDemo(ctx context.Context) <-chan string {
	messages := make(chan string)
	say := func(text string) {
		select {
		case messages <- text:
		case <-ctx.Done():
		}
	}
	go func() {
		if err := demo(ctx, l.children, say); err != nil {
			say("stopped: " + err.Error())
		} else {
			say("the traffic has ended; the nodes keep running")
		}
	}()
	return messages
}
