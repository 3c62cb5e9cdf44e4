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
	{"overload", "a refused call that was charged; a flood that locks other users out", Ports, nil, func(_ context.Context, e *Env) error {
		users := []string{workload.FloodUser, workload.AsyncFloodUser}
		first := e.Rand.IntN(2)
		for i, id := range []string{e.follower(), e.leader()} {
			user, key := users[(first+i)%2], fmt.Sprint("flood:", e.Rand.Uint64())
			e.during([]string{id}, "by the user "+user, func() error {
				f := e.flood(user, id, key)
				e.afterHealing(func() error { return e.judgeFlood(user, key, f) })
				return nil
			})
		}
		return nil
	}},
}

// flood floods a node for 2 s, even at the end of the run. It waits for a node that another fault has stopped.
func (e *Env) flood(user, id, key string) *workload.Flood {
	for began := time.Now(); ; time.Sleep(500 * time.Millisecond) {
		flooding, end := context.WithTimeout(context.Background(), 2*time.Second)
		f := e.dialAs(user).Flood(flooding, id, key)
		end()
		sent := f.Done.Load() + f.Refused.Load() + f.InDoubt.Load()
		if sent > 0 || time.Since(began) > 10*time.Second {
			return f
		}
	}
}

func (e *Env) dialAs(user string) workload.Dialer {
	return workload.Dialer(func(id string, d time.Duration) (net.Conn, error) {
		return e.Lab.Network().Dial(id, lab.RESPPort, d)
	}).As(user)
}

// judgeFlood compares a flood's counter with its replies. It returns an error if it cannot read the counter.
func (e *Env) judgeFlood(user, key string, f *workload.Flood) error {
	count, err := e.dialAs(workload.FloodUser).Flooded(e.leader(), key)
	if err != nil {
		return fmt.Errorf("cannot read the counter of the flood by %s: %w", user, err)
	}
	fmt.Printf("overload by %s: %v; the counter is %d\n", user, f, count)
	least, most := f.Done.Load(), f.Done.Load()+f.InDoubt.Load()
	if least+f.Refused.Load() == 0 {
		e.leaveUndecided("no call of the flood by " + user + " was answered")
	}
	if user == workload.AsyncFloodUser {
		least = 0 // a change of leader may have lost calls
	}
	if count < least || count > most {
		e.complain("a counter is %d after a flood by %s with %v", count, user, f)
	}
	return nil
}
