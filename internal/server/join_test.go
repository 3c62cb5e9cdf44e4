package server

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/cluster"
	"limitd/internal/client"
	"limitd/internal/config"
	"limitd/internal/testutil/clitest"
	"limitd/internal/testutil/nettest"
)

// answersWith is a member that answers every command with reply, except for the
// client library's HELLO; without a reply it never answers. It returns its address
// and the commands.
func answersWith(t *testing.T, reply string) (addr string, asked <-chan string) {
	commands := make(chan string, 100)
	return nettest.StartRESP(t, func(_ net.Conn, args []string) string {
		if strings.EqualFold(args[0], "hello") {
			return "-ERR unknown command 'HELLO'\r\n"
		}
		commands <- strings.Join(args, " ")
		if reply == "" {
			return ""
		}
		return reply + "\r\n"
	}), commands
}

func TestJoinSaysWhoAndWhere(t *testing.T) {
	for _, nonVoter := range []bool{false, true} {
		addr, asked := answersWith(t, "+OK")
		j := &joiner{member: client.Client{Addr: addr}, peer: "127.0.0.1:7384", log: slog.New(slog.DiscardHandler)}
		if err := j.ask(context.Background(), "n4-0a1b2c3d", nonVoter); err != nil {
			t.Fatal(err)
		}
		want := []string{"RL.CLUSTER", "JOIN", "n4-0a1b2c3d", "127.0.0.1:7384"}
		if nonVoter {
			want = append(want, "NONVOTER")
		}
		words := strings.Fields(<-asked)
		if !slices.Equal(words, want) {
			t.Errorf("it sent %q, want %q", words, want)
		}
	}
}

// TestOnlyADecisionEndsJoining: a node that gives up because the cluster elects
// just now has to be started by hand; one that never gives up hides the reason.
func TestOnlyADecisionEndsJoining(t *testing.T) {
	for _, c := range []struct {
		reply string
		final string // in the reason; empty: it is asked again
	}{
		{"-CLUSTERDOWN no leader is known", ""},
		{"-TRYAGAIN join n4: another change is under way", ""},
		{"-LOADING this node is loading its state", ""},
		{"-ERR max number of clients reached", ""},
		{"no RESP at all", ""},
		{"-ERR join n4: n4-aaaaaaaa is a member: remove it first: limitd cluster remove n4", "join request: join n4: n4-aaaaaaaa is a member: remove it first"},
		{"-ERR unknown command 'RL.CLUSTER'", "unknown command"},
		{"-NOAUTH Authentication required.", "NOAUTH Authentication required."},
	} {
		addr, _ := answersWith(t, c.reply)
		j := &joiner{member: client.Client{Addr: addr}, peer: "127.0.0.1:7384", log: slog.New(slog.DiscardHandler)}
		err := j.ask(context.Background(), "n4-0a1b2c3d", false)
		if err == nil || errors.Is(err, cluster.ErrJoinRefused) != (c.final != "") || !strings.Contains(err.Error(), c.final) {
			t.Errorf("%s: %v, want final: %q", c.reply, err, c.final)
		}
	}
	j := &joiner{member: client.Client{Addr: clitest.FreeAddress(t)}, peer: "127.0.0.1:7384", log: slog.New(slog.DiscardHandler)}
	if err := j.ask(context.Background(), "n4-0a1b2c3d", false); err == nil || errors.Is(err, cluster.ErrJoinRefused) {
		t.Errorf("nobody listens: %v, want an error that passes", err)
	}
}

// TestJoiningCanBeStopped: a member that hangs must not hold up SIGTERM.
func TestJoiningCanBeStopped(t *testing.T) {
	addr, asked := answersWith(t, "")
	j := &joiner{member: client.Client{Addr: addr}, peer: "127.0.0.1:7384", log: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- j.ask(ctx, "n4-0a1b2c3d", false) }()
	<-asked
	cancel()
	select {
	case err := <-ended:
		if err == nil || errors.Is(err, cluster.ErrJoinRefused) {
			t.Errorf("%v, want an error that passes", err)
		}
	case <-time.After(joinTimeout / 2):
		t.Fatal("it waits on")
	}
}

func TestWaitingToJoinIsToldNowAndThen(t *testing.T) {
	addr, _ := answersWith(t, "-CLUSTERDOWN no leader is known")
	for _, c := range []struct {
		remind time.Duration
		lines  int
	}{{time.Hour, 1}, {0, 4}} {
		var log bytes.Buffer
		j := &joiner{member: client.Client{Addr: addr}, peer: "127.0.0.1:7384", log: slog.New(slog.NewTextHandler(&log, nil)), remind: c.remind}
		for range 4 {
			j.ask(context.Background(), "n4-0a1b2c3d", false)
		}
		if n := strings.Count(log.String(), "\n"); n != c.lines || !strings.Contains(log.String(), "no leader is known") || !strings.Contains(log.String(), addr) {
			t.Errorf("every %v: %d lines, want %d:\n%s", c.remind, n, c.lines, &log)
		}
	}
}

func TestOnlyASoleFounderIsCheckedAgainstJoin(t *testing.T) {
	self := cluster.NodeInfo{RaftID: "n1-a"}
	for name, c := range map[string]struct {
		generation uint64
		source     string
		other      cluster.NodeInfo
		want       bool
	}{
		"beside a listed node": {1, "", cluster.NodeInfo{ID: "n2"}, true},
		"beside a non-voter":   {1, "", cluster.NodeInfo{ID: "n2", RaftID: "n2-b"}, false},
		"recovered":            {2, "", self, false},
		"restored":             {1, "other", self, false},
	} {
		st := cluster.Status{RaftID: self.RaftID, Role: "leader", Voters: 1, ClusterID: "own", Generation: c.generation, Source: c.source}
		if got := foundedAlone(st, []cluster.NodeInfo{self, c.other}); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestJoinIsHandedToTheNode(t *testing.T) {
	cfg := config.Default()
	self := config.Node{ID: "n4", RESP: "127.0.0.1:6384", Peer: "127.0.0.1:7384", Data: "x"}
	cfg.Nodes = []config.Node{self}
	s := newServer(slog.New(slog.DiscardHandler))
	if c := s.clusterConfig(cfg, self, Join{}); c.Join != nil || c.NonVoter {
		t.Error("a node without --join asks to be taken in")
	}
	addr, asked := answersWith(t, "+OK")
	c := s.clusterConfig(cfg, self, Join{Member: addr, NonVoter: true})
	if c.Join == nil || !c.NonVoter {
		t.Fatalf("%+v", c)
	}
	if err := c.Join(context.Background(), "n4-0a1b2c3d", c.NonVoter); err != nil || !strings.Contains(<-asked, "127.0.0.1:7384") {
		t.Error(err)
	}
}
