package local

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/config"
	"limitd/internal/testutil/nettest"
)

func TestLocalFileReadsBackAsItWasMeant(t *testing.T) {
	for _, dir := range []string{"plain", `with "quotes" and \ backslash`, "tab\tand\nnewline", "é"} {
		c, err := localConfig(dir, 3, 6381)
		if err != nil {
			t.Fatal(err)
		}
		again, err := config.Parse("cluster.toml", []byte(localFile(c)))
		if err != nil {
			t.Fatalf("%q: %v", dir, err)
		}
		if !reflect.DeepEqual(again, c) {
			t.Errorf("%q:\nwrote %+v\nread  %+v", dir, c, again)
		}
	}
}

func TestLocalFlagsAreChecked(t *testing.T) {
	for _, tc := range []struct {
		nodes, port int
		want        string
	}{
		{0, 6381, "--nodes 0"}, {10, 6381, "--nodes 10"}, {3, 0, "--port 0"}, {3, 64534, "--port 64534"}, {-1, 6381, "--nodes -1"},
	} {
		if _, err := localConfig("d", tc.nodes, tc.port); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%d nodes from port %d: %v", tc.nodes, tc.port, err)
		}
	}
	if _, err := localConfig("d", 3, 64533); err != nil {
		t.Errorf("the last three ports: %v", err)
	}
}

func TestDataOfAnotherLayoutAreNotRun(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.toml")
	if err := keepLocalFile(file, "a"); err != nil {
		t.Fatal(err)
	}
	if err := keepLocalFile(file, "a"); err != nil {
		t.Errorf("the same layout again: %v", err)
	}
	if err := keepLocalFile(file, "b"); err == nil || !strings.Contains(err.Error(), file) {
		t.Errorf("another layout: %v", err)
	}
	if text, err := os.ReadFile(file); err != nil || string(text) != "a" {
		t.Errorf("the file was changed to %q, %v", text, err)
	}
}

func TestHTTPPorts(t *testing.T) {
	for _, tc := range []struct {
		http  HTTP
		port  int
		third string
	}{
		{HTTP{}, 6381, "127.0.0.1:8383"}, {HTTP{}, 63533, "127.0.0.1:65535"}, {HTTP{}, 63534, ""},
		{HTTP{true, 0}, 6381, ""}, {HTTP{true, 6384}, 6381, "127.0.0.1:6386"},
	} {
		if got, err := tc.http.address(tc.port, 2), tc.http.check(3, tc.port); got != tc.third || err != nil {
			t.Errorf("%+v: %q, %v", tc, got, err)
		}
	}
	for _, port := range []int{-1, 6379, 6383, 7381, 65534} {
		if (HTTP{true, port}).check(3, 6381) == nil {
			t.Errorf("--http-port %d is accepted", port)
		}
	}
}

// otherServer answers like a ready node of another cluster, and counts the other commands.
func otherServer(t *testing.T) (node *child, commands *atomic.Int64) {
	ln := nettest.Listen(t)
	commands = new(atomic.Int64)
	go redcon.Serve(ln, func(c redcon.Conn, cmd redcon.Command) {
		switch string(cmd.Args[0]) {
		case "hello":
			c.WriteError("ERR unknown command")
		case "INFO":
			c.WriteBulkString("# Server\r\nprocess_id:42\r\n")
		default:
			commands.Add(1)
			c.WriteBulkString("")
		}
	}, nil, nil)
	return &child{node: config.Node{RESP: ln.Addr().String()}, alive: t.Context()}, commands
}

func TestAnotherServerIsNotTakenForAChild(t *testing.T) {
	node, _ := otherServer(t)
	for pid, ours := range map[int64]bool{42: true, 4: false} {
		node.lastPID.Store(pid)
		if err := node.decides(t.Context()); (err == nil) != ours {
			t.Errorf("child %d: %v", pid, err)
		}
	}
}

func TestTheDemoLeavesThePortOfADeadNodeAlone(t *testing.T) {
	dead, toDead := otherServer(t)
	live, toLive := otherServer(t)
	var died context.CancelFunc
	dead.alive, died = context.WithCancel(t.Context())
	died()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error)
	go func() { ended <- demo(ctx, []*child{dead, live}, func(string) {}) }()
	for deadline := time.Now().Add(time.Minute); toLive.Load() < 20 && time.Now().Before(deadline); {
		time.Sleep(5 * time.Millisecond)
	}
	stop()
	if err := <-ended; err != nil || toDead.Load() != 0 || toLive.Load() < 20 {
		t.Errorf("%d commands went to the dead node's port and %d to the live node: %v", toDead.Load(), toLive.Load(), err)
	}
}

func TestOnlyWebhooksMayBeAddedToTheFile(t *testing.T) {
	cfg, err := localConfig(t.TempDir(), 3, 6381)
	if err != nil {
		t.Fatal(err)
	}
	const hook = "[[webhook]]\nname = 'a'\nurl = 'http://127.0.0.1:8090/'\nsecret_env = 'HOOK'\n"
	text, file := localFile(cfg), filepath.Join(t.TempDir(), "cluster.toml")
	for edited, want := range map[string]string{
		text + hook:                                     "<nil>",
		text + "\n# no webhook\n":                       "<nil>",
		"not TOML":                                      "was edited",
		text + hook + "events = ['nope']":               `webhook[0].events: "nope" is not a type`,
		text + hook + "[log]\nlevel = 'warn'":           "was edited",
		strings.Replace(text, "6382", "6399", 1) + hook: "was edited",
	} {
		if err := os.WriteFile(file, []byte(edited), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(keepLocalFile(file, text)); !strings.Contains(got, want) {
			t.Errorf("%s\ngot %s, want %s", edited, got, want)
		}
	}
}
