package proxy

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"limitd/internal/proxy/watch"
	"limitd/resp"
)

func oneConnection(cfg *Config, node *resp.Config) {
	withUsers(cfg, node)
	cfg.MaxShared = 1
}

// ownCommands returns random commands on keys that only the nth session uses.
func ownCommands(rnd *rand.Rand, n int) []string {
	keys := strings.Fields("a b al al2 at ak am ah abig")
	commands := []string{"GET a", "ACL WHOAMI", []string{"AUTH secret", "AUTH app pw", "HELLO 3 AUTH app pw"}[n%3], fmt.Sprint("SELECT ", n%4)}
	if n == 0 { // a node delays each further one for longer
		commands = append(commands, "AUTH app wrong")
	}
	for range 60 {
		commands = append(commands, strings.Split(vocabulary[rnd.IntN(len(vocabulary))], ";")...)
	}
	for i, command := range commands {
		args := strings.Split(command, " ")
		for j, arg := range args {
			if slices.Contains(keys, arg) {
				args[j] = fmt.Sprint(arg, ":", n)
			}
		}
		commands[i] = strings.Join(args, " ")
	}
	return append(commands, "QUIT")
}

// TestSessionsShareOneConnection interleaves sessions with different users, databases, protocols and
// transactions. Each must get the replies that it gets alone at a node. Odd seeds also lose batches.
func TestSessionsShareOneConnection(t *testing.T) {
	var grouped atomic.Uint64
	t.Cleanup(func() {
		if grouped.Load() == 0 {
			t.Error("no batches shared a request")
		}
	})
	for seed := range *seeds / 2 {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			simulate(t, oneConnection, func(t *testing.T, r *rig) {
				plain := newRig(t, withUsers)
				if seed%2 == 1 {
					var mu sync.Mutex
					faults := rand.New(rand.NewPCG(seed, 0))
					r.fate.Store(new(func([]byte) fate {
						mu.Lock()
						defer mu.Unlock()
						return map[int]fate{0: requestLost, 1: replyLost}[faults.IntN(40)]
					}))
				}
				var sessions sync.WaitGroup
				start := make(chan struct{})
				for n := range 3 * groupFrom {
					commands := ownCommands(rand.New(rand.NewPCG(seed, uint64(n))), n)
					want := converse(plain.dial(plain.nodes[0].direct), commands, nil)
					// A pipe delivers one write to each read, so every command is a batch.
					c := r.pipe()
					sessions.Go(func() {
						<-start
						got := converse(c, commands, func(send func(int)) {
							for range commands {
								send(1)
							}
						})
						wantReplies(t, got, want)
					})
				}
				close(start)
				sessions.Wait()
				grouped.Add(r.proxy.stats.grouped.Load())
			})
		})
	}
}

// sendAsGroup holds the pool's only connection until each client has sent its command.
func (r *rig) sendAsGroup(clients []*conn, commands ...string) {
	n := r.proxy.nodes.View().Leader
	busy, err := n.Shared.Get(r.deadline())
	if err != nil {
		r.t.Fatal(err)
	}
	defer n.Shared.Put(busy)
	r.proxy.groups.underWay.Add(groupFrom)
	defer r.proxy.groups.underWay.Add(-groupFrom)
	for i, c := range clients {
		c.send(commands[i])
		r.eventually("it has joined", func() bool { return int(r.proxy.groups.underWay.Load()) == groupFrom+i+1 })
	}
}

func TestBadPartHarmsOnlyItsClient(t *testing.T) {
	simulate(t, func(cfg *Config, node *resp.Config) { cfg.MaxShared, node.MaxArgs = 1, 10 }, func(t *testing.T, r *rig) {
		large, invalid, plain := r.dial(r.addr), r.dial(r.addr), r.dial(r.addr)
		for range 2 {
			large.do("RPUSH large "+strings.Repeat("x", 40_000), ":")
		}
		plain.do("RPUSH plain a b c", ":3")
		r.sendAsGroup([]*conn{invalid, plain}, "LPOP"+strings.Repeat(" x", 20), "LPOP plain")
		invalid.expect("-ERR Protocol error", "EOF")
		plain.expect("a")

		r.lose(replyLost, "large")
		r.sendAsGroup([]*conn{large, plain}, "LPOP large 2", "LPOP plain")
		large.expect("-INDOUBT") // its answer was too large to store
		plain.expect("b")
		plain.do("LLEN plain", ":1")
	})
}

func TestShortSessionsOpenNoConnections(t *testing.T) {
	simulate(t, oneConnection, func(t *testing.T, r *rig) {
		const requests = 100
		before := r.nodes[0].opened.Load()
		for i := range requests {
			c := r.dial(r.addr)
			c.send("AUTH secret", "INCR k", "WAIT 1 0", "ECHO "+strings.Repeat("x", 20_000), "QUIT")
			c.expect("+OK", fmt.Sprint(":", i+1), ":1", "x", "+OK", "EOF")
		}
		if n := r.nodes[0].opened.Load() - before; n > requests/10 {
			t.Errorf("the proxy has opened %d connections", n)
		}
	})
}

func TestWaitersAndSubscribersLeaveThePoolFree(t *testing.T) {
	simulate(t, func(cfg *Config, _ *resp.Config) { cfg.MaxShared = 1 }, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		c.do("RL.TAKE k 1/1d", "* :1")
		r.dial(r.addr).do("SUBSCRIBE news", "* subscribe")
		waiter := r.dial(r.addr)
		waiter.send("RL.TAKE k 1/1d WAIT 50s")
		r.awaitWaiters(1, 0)
		n := r.proxy.nodes.View().Leader
		free, err := n.Shared.Get(r.deadline())
		if err != nil {
			t.Fatal(err)
		}
		n.Shared.Put(free)
		c.do("DEL k", ":1")
		waiter.expect("* :1")
	})
}

func TestClientCommandsActOnSessions(t *testing.T) {
	simulate(t, oneConnection, func(t *testing.T, r *rig) {
		direct := r.dial(r.nodes[0].direct)
		direct.do("AUTH secret", "+OK")
		open := func(name, login string) *conn {
			c := r.dial(r.addr)
			c.send("AUTH "+login, "CLIENT SETNAME "+name)
			c.expect("+OK", "+OK")
			ids := direct.clientIDs("name=" + name)
			if len(ids) != 1 {
				t.Fatalf("%s is listed with the IDs %v", name, ids)
			}
			c.do("CLIENT ID", ":"+ids[0])
			return c
		}
		operator, idle, subscriber, leaver := open("operator", "secret"), open("idle", "app pw"), open("subscriber", "app pw"), open("leaver", "secret")
		subscriber.do("SUBSCRIBE a", "* subscribe")
		operator.do("CLIENT KILL USER app", ":2")
		idle.expect("EOF")
		subscriber.expect("EOF")

		leaver.Close()
		r.eventually("the session is forgotten", func() bool { return len(direct.clientIDs("name=leaver")) == 0 })
		operator.do("CLIENT KILL USER default", ":1") // neither itself nor the proxy's connections
		direct.expect("EOF")
		operator.do("PING", "+PONG")
	})
}

func TestSessionFollowsAReloadOfTheUsers(t *testing.T) {
	simulate(t, oneConnection, func(t *testing.T, r *rig) {
		reload := func(users ...resp.User) {
			for _, n := range r.nodes {
				n.service.Users.Replace(users)
				n.server.DisconnectRemovedUsers()
			}
		}
		c := r.dial(r.addr)
		c.send("AUTH app pw", "MULTI", "INCR a")
		c.expect("+OK", "+OK", "+QUEUED")

		reload(resp.User{Name: "app", Password: sha256.Sum256([]byte("new")), May: resp.MayData, Keys: []string{"b*"}})
		c.do("EXEC", "-EXECABORT")
		c.do("INCR b", ":1")
		c.do("SET big "+strings.Repeat("x", 20_000), "+OK")
		r.dial(r.addr).do("AUTH app pw", "-WRONGPASS")

		// The new leader has never checked the old password.
		r.nodes[0].role.Store("follower")
		r.nodes[1].role.Store("leader")
		r.await("the transfer is known", func(v *watch.View) bool { return v.Leader != nil && v.Leader.Status.Node == r.nodes[1].addr })
		c.do("INCR b", ":2")
		wantBetween(t, "further batches that it refuses", growth(&r.nodes[1].batches, func() {
			for range 20 {
				c.do("INCR b", ":")
			}
		}), 0, 0)

		reload(resp.User{Name: "other"})
		c.expect("EOF")
	})
}

func TestRemovedUserLeavesNoBrokenConnection(t *testing.T) {
	simulate(t, oneConnection, func(t *testing.T, r *rig) {
		large := "SET a " + strings.Repeat("x", 20_000)
		first, second := r.dial(r.addr), r.dial(r.addr)
		first.send("AUTH app pw", large)
		first.expect("+OK", "+OK")
		var remaining resp.Config
		withUsers(nil, &remaining)
		r.nodes[0].service.Users.Replace(remaining.Users[:1])
		second.send("AUTH secret", "RL.BAN ADD * user=a")
		second.expect("+OK")
		if reply := second.reply(); strings.HasPrefix(reply, "-INDOUBT") {
			t.Error(reply)
		}
	})
}
