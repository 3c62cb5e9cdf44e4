package resp

import (
	"crypto/sha256"
	"io"
	"strings"
	"testing"
	"time"

	"limitd/internal/policy"
	"limitd/internal/testutil/testnode"
)

func TestWaitBlocksOnlyWhatFollowsIt(t *testing.T) {
	cluster := testnode.New(t, nil)
	srv, addr := listen(t, Config{}, cluster.Follower)
	waiters := func(n int) {
		t.Helper()
		eventually(t, "the number of waiters", func() bool { return cluster.Follower.Stats().Waiters == n })
	}
	const take, state = "RL.TAKE k 1/1s WAIT 10m\r\n", ":1\r\n:0\r\n"
	c := dial(t, addr)
	io.WriteString(c, take+"PING\r\n"+take+"ECHO a\r\nEC")
	expect(t, c, "*7\r\n:1\r\n"+state+":0\r\n:1000\r\n:0\r\n:1803902400000\r\n+PONG\r\n")
	waiters(1)
	io.WriteString(c, "HO b\r\n"+strings.Repeat("PING\r\n", 4000))
	cluster.Advance(time.Second)
	expect(t, c, "*7\r\n:1\r\n"+state+":0\r\n:1000\r\n:0\r\n:1803902401000\r\n$1\r\na\r\n$1\r\nb\r\n"+strings.Repeat("+PONG\r\n", 4000))

	io.WriteString(c, take)
	waiters(1)
	c.Close()
	waiters(0)

	c = dial(t, addr)
	io.WriteString(c, take)
	waiters(1)
	go srv.Drain(time.Minute)
	expectClosed(t, c, "*7\r\n:0\r\n"+state+":1000\r\n:1000\r\n:0\r\n:1803902401000\r\n")
}

func TestAWaiterLosesItsTurnWithItsPermission(t *testing.T) {
	cluster := testnode.New(t, nil)
	srv, addr := listen(t, Config{}, cluster.Follower)
	allow := func(keys ...string) {
		srv.svc.Users.Replace([]User{{Name: "app", Password: sha256.Sum256([]byte("pw")), May: MayLimit, Keys: keys}})
	}
	allow("k")
	c := dial(t, addr)
	io.WriteString(c, "AUTH app pw\r\nRL.TAKE k 1/1s\r\nRL.TAKE k 1/1s WAIT 10m\r\n")
	expect(t, c, "+OK\r\n*7\r\n:1\r\n:1\r\n:0\r\n:0\r\n:1000\r\n:0\r\n:1803902400000\r\n")
	eventually(t, "it waits", func() bool { return cluster.Follower.Stats().Waiters == 1 })
	allow("other")
	expect(t, c, "-NOPERM")
}

func TestOnlyDocumentsMayExceedTheRequestBounds(t *testing.T) {
	_, addr := listen(t, Config{}, testnode.New(t, nil).Follower)
	c := dial(t, addr)
	c.Write(commandBytes("rl.policy", "Set", "[policy]"+strings.Repeat("#", policy.MaxDocument-8), "IFVERSION", "0"))
	expect(t, c, ":1\r\n")
	io.WriteString(c, "*3\r\n$9\r\nRL.POLICY\r\n$3\r\nGET\r\n$2000000\r\n")
	expect(t, c, "-ERR Protocol error: invalid bulk length: more than resp.max_arg_bytes")
	c = dial(t, addr)
	io.WriteString(c, "*3\r\n$9\r\nRL.POLICY\r\n$3\r\nSET\r\n$2097153\r\n")
	expect(t, c, "-ERR Protocol error: invalid bulk length: a policy document has at most")
}
