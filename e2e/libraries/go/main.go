// Command go drives the Go rate-limit libraries. ../README.md has the protocol.
package main

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"
	"github.com/throttled/throttled/v2"
	throttledstore "github.com/throttled/throttled/v2/store/goredisstore.v9"
	"github.com/ulule/limiter/v3"
	ululestore "github.com/ulule/limiter/v3/drivers/store/redis"
)

// library has nil for reset if it cannot.
type library struct {
	take  func(key string, n int) (allowed bool, remaining int)
	reset func(key string) error
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func libraries(ctx context.Context, r *redis.Client) map[string]library {
	const day = 24 * time.Hour
	rate := redis_rate.NewLimiter(r)
	ulule := limiter.New(must(ululestore.NewStore(r)), limiter.Rate{Limit: 3, Period: day})
	gcra := must(throttled.NewGCRARateLimiterCtx(must(throttledstore.NewCtx(r, "")), throttled.RateQuota{MaxRate: throttled.PerDay(3), MaxBurst: 2}))
	return map[string]library{
		"go-redis/redis_rate": {func(key string, n int) (bool, int) {
			res := must(rate.AllowN(ctx, key, redis_rate.Limit{Rate: 3, Burst: 3, Period: day}, n))
			return res.Allowed == n, res.Remaining
		}, func(key string) error { return rate.Reset(ctx, key) }},
		"ulule/limiter": {func(key string, n int) (bool, int) {
			return !must(ulule.Increment(ctx, key, int64(n))).Reached, int(must(ulule.Peek(ctx, key)).Remaining)
		}, func(key string) error {
			_, err := ulule.Reset(ctx, key)
			return err
		}},
		"throttled": {func(key string, n int) (bool, int) {
			limited, res, err := gcra.RateLimitCtx(ctx, key, n)
			return !must(limited, err), res.Remaining
		}, nil},
	}
}

func main() {
	all := libraries(context.Background(), redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + os.Args[1]}))
	fmt.Println(strings.Join(slices.Sorted(maps.Keys(all)), " "))
	for {
		var name, operation, key string
		if _, err := fmt.Scanln(&name, &operation, &key); err != nil {
			return
		}
		all[name].answer(operation, key)
	}
}

// answer runs an operation, and prints its result or its error.
func (l library) answer(operation, key string) {
	defer func() {
		if err := recover(); err != nil {
			fmt.Println("error", err)
		}
	}()
	if n, ok := map[string]int{"hit": 1, "peek": 0, "refund": -1}[operation]; ok {
		allowed, remaining := l.take(key, n)
		fmt.Println(map[bool]string{true: "allow", false: "deny"}[allowed], remaining)
	} else if l.reset != nil {
		fmt.Println(l.reset(key))
	} else {
		fmt.Println("-")
	}
}
