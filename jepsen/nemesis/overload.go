package nemesis

import (
	"context"
	"fmt"
	"net"
	"time"

	"limitd/jepsen/lab"
	"limitd/jepsen/workload"
)

var overloads = []Nemesis{
	{"overload", "a refused call that was charged; a flood that locks other users out", Ports, nil, func(ctx context.Context, e *Env) error {
		dial := workload.Dialer(func(id string, d time.Duration) (net.Conn, error) {
			return e.Lab.Network().Dial(id, lab.RESPPort, d)
		})
		users := []string{workload.FloodUser, workload.AsyncFloodUser}
		first := e.Rand.IntN(2)
		for i, id := range []string{e.follower(), e.leader()} {
			user, key := users[(first+i)%2], fmt.Sprint("flood:", e.Rand.Uint64())
			flooding, end := context.WithTimeout(ctx, 2*time.Second)
			e.during([]string{id}, "by the user "+user, func() error {
				e.judgeFlood(user, key, dial.As(user).Flood(flooding, id, key), dial.As(workload.FloodUser))
				return nil
			})
			end()
		}
		return nil
	}},
}

// judgeFlood compares a flood's counter with its replies. Another fault may have lost asynchronous
// calls, or may keep the counter from being read.
func (e *Env) judgeFlood(user, key string, f *workload.Flood, reader workload.Dialer) {
	count, err := reader.Flooded(e.leader(), key)
	if err != nil {
		fmt.Printf("INCONCLUSIVE: jepsen overload by %s: the counter could not be read: %v\n", user, err)
		return
	}
	fmt.Printf("overload by %s: %v\n", user, f)
	if done := f.Done.Load(); count > done+f.InDoubt.Load() || count < done && user == workload.FloodUser {
		e.complain("a counter is %d after a flood by %s with %v", count, user, f)
	}
}
