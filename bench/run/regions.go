package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/proc"
	"limitd/proc/nodes"
)

const (
	regionalPolicies = `
policy.exact.rule = [{name = "user", by = "user", limits = "60/min,burst=20"}]
policy.near = {regional = "25%", rule = [{name = "user", by = "user", limits = "60/min,burst=20"}]}`
)

// regions is a cluster with two distant non-voters.
type regions struct {
	home   *redis.Client
	remote []*redis.Client
	named  atomic.Int64 // users and IDs
}

func (e *env) withRegions(ctx context.Context, round func(*regions) error) error {
	return e.onNewCluster(ctx, e.cluster.Config, func(other *env, leader *nodes.Node) error {
		connect := func(n *nodes.Node) *redis.Client {
			return redis.NewClient(&redis.Options{Addr: n.Addr, PoolSize: 200, MaxRetries: -1, ReadTimeout: time.Minute})
		}
		r := &regions{home: connect(leader)}
		defer r.home.Close()
		err := setPolicies(regionalPolicies)(ctx, leader.Client)
		for i, distance := range []string{"80ms", "160ms"} {
			n, errAddr := other.cluster.Another(fmt.Sprint("far", i))
			if err != nil || errAddr != nil {
				return cmp.Or(err, errAddr)
			}
			err = n.Serve(e.cluster.Program, "--node", n.ID, "--listen", n.Addr, "--peer-listen", n.Peer, "--data-dir", n.Data,
				"--join", leader.Addr, "--non-voter", "--simulate-distance", distance)
			if err != nil {
				return err
			}
			defer n.Kill()
			c := connect(n)
			defer c.Close()
			r.remote = append(r.remote, c)
			err = proc.Await(ctx, n.ID+" admits nothing itself", nodes.Patience, func(ctx context.Context) error {
				_, errCheck := r.check(ctx, c, "near", r.named.Add(1))
				admitted, errInfo := sumInfo(ctx, r.remote[i:], "regional_admitted")
				if admitted == 0 {
					return cmp.Or(errCheck, errInfo, errors.New("it forwards"))
				}
				return nil
			})
		}
		for i := 0; i < e.rounds && err == nil; i++ {
			err = round(r)
		}
		return err
	})
}

func (r *regions) check(ctx context.Context, at *redis.Client, policy string, user int64) (allowed bool, err error) {
	reply, err := at.Do(ctx, "RL.CHECK", policy, fmt.Sprint("user=", user), "NEWID", r.named.Add(1)).Slice()
	return err == nil && reply[0] == int64(1), err
}

func sumInfo(ctx context.Context, clients []*redis.Client, fields ...string) (sum float64, err error) {
	for _, c := range clients {
		info, err := nodes.Info(ctx, c, "limiter")
		for _, field := range fields {
			n, errField := strconv.ParseFloat(info[field], 64)
			if err != nil || errField != nil {
				return 0, cmp.Or(err, errField)
			}
			sum += n
		}
	}
	return sum, nil
}

// visits begins 100 visits a second, and returns the latency of each call in ms.
func (r *regions) visits(ctx context.Context, at []*redis.Client, policy string, n int) (latencies []float64, err error) {
	var mu sync.Mutex
	var visiting sync.WaitGroup
	for range n {
		user, region, roams := r.named.Add(1), rand.IntN(len(at)), rand.IntN(20) == 0
		visiting.Go(func() {
			for burst := range 1 + rand.IntN(3) {
				time.Sleep(time.Duration(min(burst, 1)) * time.Second)
				for range 1 + rand.IntN(6) {
					if roams {
						region = rand.IntN(len(at))
					}
					began := time.Now()
					_, errCheck := r.check(ctx, at[region], policy, user)
					took := time.Since(began)
					mu.Lock()
					latencies, err = append(latencies, micro(took)/1000), cmp.Or(err, errCheck)
					mu.Unlock()
					time.Sleep(20 * time.Millisecond)
				}
			}
		})
		time.Sleep(10 * time.Millisecond)
	}
	visiting.Wait()
	return latencies, err
}

func (e *env) visitCount() int { return max(20, int(1000*e.scale)) }

func regionalLatency(ctx context.Context, e *env) (*result, error) {
	res := &result{name: "p50 in distant regions", unit: "µs", ratio: true, less: true, bound: 0.03, stretch: 0.01, other: "without regional"}
	var homes, at80s, at160s []float64
	return res, e.withRegions(ctx, func(r *regions) error {
		near, errNear := r.visits(ctx, r.remote, "near", e.visitCount())
		at80, err80 := r.visits(ctx, r.remote[:1], "exact", e.visitCount()/2)
		at160, err160 := r.visits(ctx, r.remote[1:], "exact", e.visitCount()/2)
		home, errHome := r.visits(ctx, []*redis.Client{r.home}, "exact", e.visitCount()/2)
		res.add(1000*median(near), 1000*median(append(at80[:len(at80):len(at80)], at160...)))
		homes = append(homes, home...)
		at80s = append(at80s, at80...)
		at160s = append(at160s, at160...)
		res.remark = fmt.Sprintf("without `regional`, p50 is %.1f ms at the leader, %.0f ms at a distance of 80 ms, and %.0f ms at 160 ms.", median(homes), median(at80s), median(at160s))
		return errors.Join(errNear, err80, err160, errHome)
	})
}
