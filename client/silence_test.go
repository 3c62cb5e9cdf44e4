package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/testutil/nettest"
)

// fakeNode admits every call, and reports the view of the cluster that a test gives it.
type fakeNode struct {
	addr, id     string
	view         atomic.Value // the text of INFO
	calls, every sync.RWMutex // a test locks these to hold back charges, or every command
	infos, pings atomic.Int64
	takes        atomic.Int64
	last         atomic.Value // the last charge
}

func newFakeNode(t *testing.T, id string) *fakeNode {
	n := &fakeNode{id: id}
	n.sees("ours", "a", 5)
	pass := func(gate *sync.RWMutex) {
		gate.RLock()
		defer gate.RUnlock()
	}
	n.addr = nettest.StartRESP(t, func(_ net.Conn, args []string) string {
		switch strings.ToUpper(args[0]) {
		case "INFO":
			pass(&n.every)
			view := n.view.Load().(string)
			n.infos.Add(1)
			return fmt.Sprintf("$%d\r\n%s\r\n", len(view), view)
		case "PING":
			n.pings.Add(1)
			pass(&n.every)
			return "+PONG\r\n"
		case "RL.TAKE":
			n.last.Store(strings.Join(args, " "))
			n.takes.Add(1)
			pass(&n.every)
			pass(&n.calls)
			return "*7\r\n:1\r\n:5\r\n:4\r\n:0\r\n:1\r\n:0\r\n:1\r\n"
		default:
			return "-ERR unknown command\r\n"
		}
	})
	return n
}

func (n *fakeNode) sees(cluster, leader string, term int) {
	role := "follower"
	if leader == n.id {
		role = "leader"
	}
	n.view.Store(fmt.Sprintf("node_id:%s\r\nraft_role:%s\r\nraft_leader_id:%s\r\nraft_term:%d\r\ncluster_id:%s\r\n", n.id, role, leader, term, cluster))
}

// ledBy returns a client that knows a as the leader and b as its follower. None of its timeouts
// pass within a test, and it does not refresh what it knows.
func ledBy(t *testing.T, o Options) (c *Client, a, b *fakeNode) {
	t.Parallel()
	a, b = newFakeNode(t, "a"), newFakeNode(t, "b")
	o.Addrs, o.Timeout, o.AttemptTimeout = []string{a.addr, b.addr}, time.Hour, time.Hour
	c = must(New(o))
	t.Cleanup(func() { c.Close() })
	c.refreshing.Store(true)
	c.info(t.Context(), 0)
	return c, a, b
}

// startTakes starts n calls, and returns a function that waits for their errors.
func startTakes(t *testing.T, c *Client, n int) func() []error {
	results := make(chan error, n)
	for range n {
		go func() { results <- errorOf(c.Take(t.Context(), Request{Key: "k", Limit: "5/1m"})) }()
	}
	return func() (errs []error) {
		t.Helper()
		eventually(t, func() bool { return len(results) == n })
		for range n {
			errs = append(errs, <-results)
		}
		return errs
	}
}

func TestACallLeavesASilentLeaderOnlyForItsSuccessor(t *testing.T) {
	c, a, b := ledBy(t, Options{})
	a.every.Lock()
	defer a.every.Unlock()
	wait := startTakes(t, c, 1)
	for _, v := range []struct {
		cluster, leader string
		term            int
	}{{"ours", "a", 5}, {"ours", "", 6}, {"ours", "a", 6}, {"ours", "b", 4}, {"theirs", "b", 6}} {
		b.sees(v.cluster, v.leader, v.term)
		asked := b.infos.Load()
		eventually(t, func() bool { return b.infos.Load() >= asked+3 || b.takes.Load() > 0 })
		if b.takes.Load() > 0 {
			t.Fatalf("the call left its leader for the view %v", v)
		}
	}
	b.sees("ours", "b", 6)
	equal(t, wait()[0], nil)
	equal(t, fmt.Sprint(b.last.Load()), strings.Replace(fmt.Sprint(a.last.Load()), " NEWID ", " ID ", 1)) // with the same ID
}

func TestOnlyCallsThatReachedASilentLeaderAreInDoubt(t *testing.T) {
	c, a, b := ledBy(t, Options{DisableAutoID: true, PoolSize: 4})
	a.every.Lock()
	defer a.every.Unlock()
	wait := startTakes(t, c, 50)
	eventually(t, func() bool { return a.takes.Load() == 4 && b.infos.Load() >= 3 })
	equal(t, a.pings.Load(), 1) // all calls share one check
	b.sees("ours", "b", 6)
	failed := slices.DeleteFunc(wait(), func(err error) bool { return err == nil })
	equal(t, len(failed), 4)
	for _, err := range failed {
		is(t, err, ErrInDoubt)
		is(t, err, ErrUnavailable)
	}
	equal(t, b.takes.Load(), 46)
}

func TestACallStaysWithAFormerLeaderThatAnswers(t *testing.T) {
	c, a, b := ledBy(t, Options{DisableAutoID: true, PoolSize: 1})
	b.sees("ours", "b", 6)
	a.calls.Lock()
	// The test runs the check itself, so that the PING is not late however slow the machine is.
	l := *c.nodes[0].leads.Swap(nil)
	l.patience = time.Hour
	wait := startTakes(t, c, 1)
	eventually(t, func() bool { return a.takes.Load() == 1 })
	var checked atomic.Bool
	go func() {
		c.checkLeader(0, &l)
		checked.Store(true)
	}()
	eventually(t, checked.Load)
	a.calls.Unlock()
	equal(t, errors.Join(wait()...), nil)
	equal(t, a.pings.Load(), 1)
	equal(t, b.infos.Load()+b.takes.Load(), 0)
}

func TestACallThatIsConnectingLeavesASilentLeader(t *testing.T) {
	c, a, b := ledBy(t, Options{DisableAutoID: true})
	a.every.Lock()
	defer a.every.Unlock()
	c.nodes[0].abandon() // no connection is left
	c.nodes[0].pool.Load().AddHook(droppedDials{until: t.Context()})
	b.sees("ours", "b", 6)
	equal(t, startTakes(t, c, 1)()[0], nil)
	equal(t, b.takes.Load(), 1)
}

// droppedDials makes dials hang, like those to a lost machine.
type droppedDials struct {
	afterCall
	until context.Context
}

func (droppedDials) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (d droppedDials) DialHook(redis.DialHook) redis.DialHook {
	return func(context.Context, string, string) (net.Conn, error) {
		<-d.until.Done()
		return nil, d.until.Err()
	}
}
