// Command sdk is the Go caller of the rows sdk-go-*. See bench/run/sdk.go.
//
//	sdk limitd|redis ADDRS CALLERS WARMUP_SECONDS SECONDS
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"

	"limitd/client"
)

type decider func(ctx context.Context, key string) (allowed bool, err error)

func main() {
	var server, addrs string
	var callers int
	var warmup, seconds float64
	if _, err := fmt.Sscan(strings.Join(os.Args[1:], " "), &server, &addrs, &callers, &warmup, &seconds); err != nil {
		log.Fatal("usage: sdk limitd|redis ADDRS CALLERS WARMUP_SECONDS SECONDS: ", err)
	}
	take := newDecider(server, addrs)
	call(take, callers, warmup)
	began, before := time.Now(), cpuTime()
	calls := call(take, callers, seconds)
	fmt.Println(calls, time.Since(began).Seconds(), (cpuTime() - before).Seconds())
}

func newDecider(server, addrs string) decider {
	if server == "redis" {
		limiter := redis_rate.NewLimiter(redis.NewClient(&redis.Options{Addr: addrs}))
		return func(ctx context.Context, key string) (bool, error) {
			r, err := limiter.Allow(ctx, key, redis_rate.PerHour(1000))
			return err == nil && r.Allowed == 1, err
		}
	}
	c, err := client.New(client.Options{Addrs: strings.Split(addrs, ",")})
	if err != nil {
		log.Fatal(err)
	}
	return func(ctx context.Context, key string) (bool, error) {
		d, err := c.Take(ctx, client.Request{Key: key, Limit: "1000/1h"})
		return d.Allowed, err
	}
}

func call(take decider, callers int, seconds float64) int64 {
	end := time.Now().Add(time.Duration(seconds * float64(time.Second)))
	var calls atomic.Int64
	var running sync.WaitGroup
	for range callers {
		running.Go(func() {
			for time.Now().Before(end) {
				if allowed, err := take(context.Background(), "key:"+strconv.Itoa(rand.N(100_000))); !allowed {
					log.Fatal("a call was not admitted: ", err)
				}
				calls.Add(1)
			}
		})
	}
	running.Wait()
	return calls.Load()
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		log.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
