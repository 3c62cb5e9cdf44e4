//go:build shards

package shards

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"limitd/internal/testutil/nettest"
)

// relays stand before all nodes. They stop limitd shard at each of its steps, and lose replies to the proxy.
type relays struct {
	steps    chan step
	stepping atomic.Bool  // the test receives from steps
	links    sync.Map     // of *relayed: the connections that carry the callers' commands
	lost     atomic.Int64 // replies to those
}

// step is a command that has not reached its node, as in "before TRIM at a", or whose reply has not left it.
type step struct {
	name string
	pass chan<- bool // false breaks the connection
}

// relayed is one connection.
type relayed struct {
	client     net.Conn
	muted      atomic.Bool
	unanswered atomic.Pointer[string]
}

var (
	stepCommand = regexp.MustCompile(`^\*\d+\r\n\$\d+\r\nRL\.(?:SHARD|CLUSTER)\r\n\$\d+\r\n(INIT|CALENDAR|SET|EXPORT|LOAD|TRIM)\r\n(?:\$\d+\r\n(\S+))?`)
	stepOfMap   = regexp.MustCompile(`"step":"(\w+)"|$`)
)

// commandName names the command with which some input begins, or returns "". "SET moving/2" has a map of two shards.
func commandName(sent string) string {
	switch m := stepCommand.FindStringSubmatch(sent); {
	case m == nil:
		return ""
	case m[1] == "SET" && strings.Contains(sent, `"version":1,`):
		return "claim"
	case m[1] == "SET":
		return fmt.Sprintf("SET %s/%d", cmp.Or(stepOfMap.FindStringSubmatch(sent)[1], "done"), strings.Count(sent, `"addr"`))
	case m[1] == "LOAD" && m[2] == "0":
		return "rehearsal"
	default:
		return m[1]
	}
}

// letter names a shard in steps.
func (sh *shard) letter() string { return sh.Nodes[0].ID[:1] }

// cover replaces a shard's addresses with those of relays.
func (rs *relays) cover(s *site, sh *shard) {
	var addrs []string
	for _, nd := range sh.Nodes {
		addrs = append(addrs, nettest.Start(s.t, func(client net.Conn) {
			rs.serve(s, tls.Server(client, &tls.Config{Certificates: []tls.Certificate{s.cert.Certificate}}), nd.Addr, sh.letter())
		}))
	}
	sh.addr = strings.Join(addrs, ",")
}

func (rs *relays) serve(s *site, client net.Conn, addr, letter string) {
	node, err := tls.Dial("tcp", addr, s.secure)
	if err != nil {
		return
	}
	c := &relayed{client: client}
	defer rs.links.Delete(c)
	replies := func(reply []byte) ([]byte, bool) {
		if c.muted.Load() {
			rs.lost.Add(1)
			return nil, true
		}
		name := c.unanswered.Swap(nil)
		return reply, name == nil || rs.stopAt(s, "after "+*name)
	}
	nettest.Join(client, node, func(sent []byte) ([]byte, bool) {
		name := commandName(string(sent))
		if name == "" {
			if strings.Contains(string(sent), callerSuffix+"\r\n") {
				rs.links.Store(c, nil)
			}
			return sent, true
		}
		name += " at " + letter
		c.unanswered.Store(&name)
		return sent, rs.stopAt(s, "before "+name)
	}, replies)
}

func (rs *relays) stopAt(s *site, name string) bool {
	if !rs.stepping.Load() {
		return true
	}
	pass, ended := make(chan bool, 1), s.t.Context().Done()
	select {
	case rs.steps <- step{name, pass}:
	case <-ended:
	}
	select {
	case ok := <-pass:
		return ok
	case <-ended:
		return false
	}
}

// loseReplies discards the replies to the callers' next commands, and soon breaks their connections. The proxy then
// resends commands that have run.
func (rs *relays) loseReplies() {
	for key := range rs.links.Range {
		c := key.(*relayed)
		c.muted.Store(true)
		time.AfterFunc(3*callerPace, func() { c.client.Close() })
	}
	time.Sleep(3 * callerPace / 2)
}
