package proxy

import (
	"crypto/sha256"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/internal/auth"
	"limitd/internal/proxy/watch"
	"limitd/resp"
)

var seeds = flag.Uint64("seeds", 12, "seeds of TestClientNoticesNothing")

func withUsers(_ *Config, node *resp.Config) {
	node.Users = []resp.User{
		{Name: "default", Password: sha256.Sum256([]byte("secret")), May: auth.MayAll | resp.MayData | resp.MayScript},
		{Name: "app", Password: sha256.Sum256([]byte("pw")), May: resp.MayLimit | resp.MayData, Keys: []string{"a*"}, Durability: "async"},
	}
}

// vocabulary has a command for each part of a session, and for each way in which a batch can end. A
// semicolon separates commands that are sent in this order.
var vocabulary = []string{
	"INCR a", "INCR a", "INCR b", "GET a", "DEL b", "RPUSH al x", "LPOP al", "CL.THROTTLE at 20 1 86400", "CL.THROTTLE at 20 1 86400",
	"RL.TAKE ak 5/1d", "RL.TAKE ak 5/1d;RL.REFUND ak 5/1d 1", "RL.TAKEALL 2 ak 5/1d 1 am 9/1d 1",
	"EVAL return(redis.call('incr',KEYS[1])) 1 a", "SET al2 wait", "SET abig " + strings.Repeat("x", 20_000), "STRLEN abig",
	"MULTI", "MULTI", "EXEC", "EXEC", "EXEC", "DISCARD", "WATCH a", "WATCH b a", "UNWATCH", "WAIT 1 0", "WAITAOF 1 1 0",
	"SELECT 1", "SELECT 0", "HELLO 3", "HELLO 2", "CLIENT SETNAME x", "CLIENT SETNAME y", "CLIENT GETNAME", "HSET ah f v;HGETALL ah",
	"CLIENT TRACKING ON OPTIN", "CLIENT TRACKING ON BCAST PREFIX a", "CLIENT TRACKING OFF", "CLIENT CACHING YES;GET a", "CLIENT TRACKINGINFO",
	"CLIENT REPLY SKIP;INCR a", "CLIENT REPLY OFF;INCR a;INCR b;CLIENT REPLY ON",
	"AUTH app pw", "AUTH secret", "HELLO 3 AUTH app pw", "ACL WHOAMI", "RESET;INCR a;AUTH secret", "PING", "NOSUCH", "INCR", "UNSUBSCRIBE",
}

var connectionID = regexp.MustCompile(`id :\d+`)

// TestClientNoticesNothing sends random commands to a node, and the same to a proxy that loses a third
// of its batches and so moves between the nodes. The replies must be equal.
func TestClientNoticesNothing(t *testing.T) {
	for seed := range *seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			commands := []string{"GET a", "AUTH secret"}
			for range 300 {
				commands = append(commands, strings.Split(vocabulary[rnd.IntN(len(vocabulary))], ";")...)
			}
			commands = append(commands, "RESET", "AUTH secret", "MGET a b", "LRANGE al 0 -1", "SELECT 1", "MGET a b", "QUIT")

			simulate(t, withUsers, func(t *testing.T, r *rig) {
				plain := newRig(t, withUsers)
				want := converse(plain.dial(plain.nodes[0].direct), commands, nil)

				var mu sync.Mutex
				faults := rand.New(rand.NewPCG(seed, 2))
				r.fate.Store(new(func([]byte) fate {
					mu.Lock()
					defer mu.Unlock()
					return []fate{arrives, arrives, arrives, arrives, requestLost, replyLost}[faults.IntN(6)]
				}))
				// Each piece is read as a whole before the next is sent, so that failures fall between any two commands.
				got := converse(r.dial(r.addr), commands, func(send func(commands int)) {
					for sent := 0; sent < len(commands); {
						before, n := r.nodes[0].batches.Load()+r.nodes[1].batches.Load(), min(1+rnd.IntN(2)*rnd.IntN(12), len(commands)-sent)
						send(n)
						sent += n
						r.eventually("a batch", func() bool { return r.nodes[0].batches.Load()+r.nodes[1].batches.Load() > before })
					}
				})
				wantReplies(t, got, want)
				if r.proxy.stats.resends.Load() < 10 || r.nodes[1].batches.Load() == 0 {
					t.Errorf("only %d batches were resent", r.proxy.stats.resends.Load())
				}
			})
		})
	}
}

func wantReplies(t *testing.T, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		i := 0
		for i < min(len(got), len(want))-1 && got[i] == want[i] {
			i++
		}
		t.Errorf("reply %d of %d is %.300q, want %.300q, after %.100q", i, len(want), got[i], want[i], got[max(0, i-5):i])
	}
}

// converse sends commands, all at once unless pace is set, and returns the replies until the connection ends.
func converse(c *conn, commands []string, pace func(send func(commands int))) (replies []string) {
	var reading sync.WaitGroup
	reading.Go(func() {
		for reply := ""; reply != "EOF"; replies = append(replies, reply) {
			reply = connectionID.ReplaceAllString(c.reply(), "id")
		}
	})
	if pace == nil {
		c.send(commands...)
	} else {
		pace(func(n int) {
			c.send(commands[:n]...)
			commands = commands[n:]
		})
	}
	reading.Wait()
	return replies
}

func TestWatchSeesAChangeDuringAMove(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c, other := r.dial(r.addr), r.dial(r.nodes[0].direct)
		c.do("WATCH k", "+OK")
		c.do("MULTI", "+OK")
		c.do("INCR k", "+QUEUED")
		other.do("SET k 7", "+OK")
		r.lose(requestLost, "EXEC")
		c.do("EXEC", "*-1")

		// The transaction's own write must not abort its resend.
		c.do("WATCH k", "+OK")
		r.lose(replyLost, "EXEC")
		c.send("MULTI", "INCR k", "EXEC", "GET k")
		c.expect("+OK", "+QUEUED", "* :8", "8")
	})
}

func TestLargeTransactionMoves(t *testing.T) {
	simulate(t, withUsers, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		c.do("AUTH secret", "+OK")
		c.do("MULTI", "+OK")
		for i := range 45 {
			c.do(fmt.Sprintf("SET k%d %s", i, strings.Repeat("x", 60_000)), "+QUEUED")
		}
		r.lose(replyLost, "EXEC")
		c.do("EXEC", "* +OK +OK")
		c.do("DBSIZE", ":45")
		r.eventually("the queue's memory is returned", func() bool { return r.proxy.buffers.Used() == 0 })
	})
}

// A node with a shorter resp.max_pipeline ends the resend earlier than the first copy ended.
func TestNodesThatDisagreeAboutABatchChargeOnce(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.reconfigureFollower(resp.Config{MaxPipeline: 1}, resp.Standalone)

		c := r.dial(r.addr)
		r.lose(replyLost, "INCR")
		c.send("PING", "INCR k", "INCR k")
		c.expect("+PONG", "-INDOUBT", "-INDOUBT")
		c.do("INCR k", ":3")
	})
}

func TestAdministrativeChangeIsNotRepeated(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		r.lose(replyLost, "RL.BAN")
		c.do("RL.BAN ADD * user=a", "-INDOUBT a node failed")
		r.lose(replyLost, "RL.BAN")
		c.do("RL.BAN LIST", "* ")
	})
}

func TestRemovedPasswordEndsAMovingSession(t *testing.T) {
	simulate(t, withUsers, func(t *testing.T, r *rig) {
		r.reconfigureFollower(resp.Config{Users: []resp.User{{Name: "default", Password: sha256.Sum256([]byte("new"))}}}, resp.Standalone)

		c := r.dial(r.addr)
		c.do("AUTH secret", "+OK")
		r.nodes[0].silent.Store(true)
		r.await("the leader is down", func(v *watch.View) bool { return v.Leader == nil })
		c.send("INCR k")
		c.expect("-WRONGPASS", "EOF")
	})
}

func TestRestOfABatchInDoubtTakesNoFurtherCommands(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.reconfigureFollower(resp.Config{MaxPipeline: 1}, resp.Standalone)
		c, text := r.dial(r.addr), strings.Repeat("x", 10_000)
		r.lose(replyLost, "INCR")
		// The first command makes the proxy read all at once. The last does not fit into the batch of the three between.
		c.send("ECHO "+strings.Repeat(text, 4), "ECHO "+text, "INCR k", "INCR k", "SET last "+text)
		c.expect("x", "x", "", "", "+OK")
	})
}

// A session keeps its connection during a large transaction.
func TestKeptConnectionIsCheckedBeforeUse(t *testing.T) {
	for _, lose := range []func(*rig){
		func(r *rig) {
			r.nodes[0].dropLinks()
			r.idle()
			r.idle()
		},
		func(r *rig) {
			r.nodes[0].kill()
			time.Sleep(200 * ms)
		},
	} {
		simulate(t, nil, func(t *testing.T, r *rig) {
			c := r.dial(r.addr)
			r.idle()
			c.send("MULTI", "SET k "+strings.Repeat("x", 20_000))
			c.expect("+OK", "+QUEUED")
			lose(r)
			c.takes("EXEC", "* +OK", 0, 10*ms)
			wantBetween(t, "resends", r.proxy.stats.resends.Load(), 0, 0)
		})
	}
}
