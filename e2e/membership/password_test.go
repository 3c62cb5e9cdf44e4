//go:build e2e

package membership

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
	"limitd/proc/ports"
)

// guarded is a beginning of a configuration whose clients need passwords.
const guarded = `requirepass = "sekret"
[[user]]
name = "app"
password = "sekret2"
commands = ["limit"]
keys = ["app:*"]
`

// TestPasswords: a cluster whose clients need passwords, asked by redis-cli, by the
// verbs, and by a node that joins it.
func TestPasswords(t *testing.T) {
	t.Parallel()
	c := framework.NewCluster(t, 2, guarded)
	for _, nd := range c.Nodes {
		nd.Client = framework.Client{T: t, Client: redis.NewClient(&redis.Options{Addr: nd.Addr, Password: "sekret", MaxRetries: -1, DisableIdentity: true, Protocol: 2, ReadTimeout: 10 * time.Second})}
		defer nd.Client.Close()
		c.Start(nd)
	}
	c.AwaitAllReady()
	at := c.Nodes[1]
	_, port, _ := strings.Cut(at.Addr, ":")
	for _, tc := range []struct{ args, want string }{
		{"PING", "NOAUTH Authentication required."},
		{"CL.THROTTLE app:k 1 1 3600", "NOAUTH Authentication required."},
		{"-a sekret --no-auth-warning PING", "PONG"},
		{"-a sekre --no-auth-warning PING", "WRONGPASS"},
		{"-3 --user app -a sekret2 --no-auth-warning CL.THROTTLE app:k 1 1 3600", "3) (integer) 1"},
		{"--user app -a sekret2 --no-auth-warning CL.THROTTLE k 1 1 3600", "NOPERM this user has no permissions to access one of the keys"},
		{"--user app -a sekret2 --no-auth-warning FLUSHALL", "NOPERM this user has no permissions to run the 'flushall' command"},
	} {
		t.Run("redis-cli "+tc.args, func(t *testing.T) {
			out, _ := exec.Command(testenv.Program(t, "redis-cli"), append([]string{"-p", port, "--no-raw"}, strings.Fields(tc.args)...)...).CombinedOutput()
			if !strings.Contains(string(out), tc.want) {
				t.Errorf("redis-cli %s: %q, want %q", tc.args, out, tc.want)
			}
		})
	}
	for _, tc := range []struct {
		env, args string
		code      int
		want      string
	}{
		{"", "throttle app:v 1 1 3600", 2, "NOAUTH Authentication required. Set LIMITD_PASSWORD"},
		{"LIMITD_PASSWORD=sekret", "throttle app:v 1 1 3600", 0, "allowed: 1 of 2 left"},
		{"LIMITD_PASSWORD=sekret", "cluster nodes", 0, "leader"},
		{"LIMITD_USER=app LIMITD_PASSWORD=sekret2", "cluster nodes", 2, "NOPERM"},
		{"LIMITD_PASSWORD=wrong", "take app:v 5/1h --user app --password sekret2", 0, "allowed: 4 of 5 left"},
	} {
		cmd := exec.Command(framework.Binary, append(strings.Fields(tc.args), "--addr", at.Addr)...)
		cmd.Env = append(os.Environ(), strings.Fields(tc.env)...)
		out, _ := cmd.CombinedOutput()
		if code := cmd.ProcessState.ExitCode(); code != tc.code || !strings.Contains(string(out), tc.want) {
			t.Errorf("%s limitd %s: code %d, want %d with %q\n%s", tc.env, tc.args, code, tc.code, tc.want, out)
		}
	}

	// A node with the same file joins by its own; one that does not know the password is told.
	stranger := &framework.Node{ID: "n4", DataDir: filepath.Join(c.Dir, "n4")}
	ports := framework.ReservePorts(t, 2)
	stranger.Args = []string{"serve", "--node", "n4", "--listen", framework.Addr(ports[0]), "--peer-listen", framework.Addr(ports[1]), "--data-dir", stranger.DataDir, "--join", at.Addr}
	c.Start(stranger)
	framework.Eventually(t, 10*time.Second, "the stranger gives up", func() bool {
		select {
		case <-stranger.Done:
			return true
		default:
			return false
		}
	})
	if out := stranger.Out.String(); !strings.Contains(out, "NOAUTH Authentication required.: configure the cluster's requirepass") {
		t.Errorf("the stranger said:\n%s", framework.Tail(out, 5))
	}
	n3 := listNode(c, "n3")
	n3.Args = append(n3.Args, "--join", at.Addr)
	c.Start(n3)
	framework.Eventually(t, 20*time.Second, "n3 is a voter", func() bool {
		cmd := exec.Command(framework.Binary, "cluster", "nodes", "--addr", at.Addr, "--password", "sekret", "--json")
		out, _ := cmd.CombinedOutput()
		return strings.Count(string(out), `"voter"`) == 2
	})
}

// TestWithoutAPasswordNoPortIsOpen: beyond loopback only with a password.
func TestWithoutAPasswordNoPortIsOpen(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	port := framework.ReservePortOn(t, ports.All)
	args := []string{"serve", "--listen", "0.0.0.0:" + strconv.Itoa(port), "--peer-listen", framework.Addr(framework.ReservePorts(t, 1)[0]), "--data-dir", filepath.Join(dir, "d")}
	_, stderr, code := framework.RunCLI(t, args...)
	if code != 2 || !strings.Contains(stderr, "is reachable from other machines, and clients need no password: pass --requirepass-file") {
		t.Errorf("code %d: %s", code, stderr)
	}
	file := filepath.Join(dir, "password")
	if err := os.WriteFile(file, []byte("sekret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	framework.Launch(t, dir, "open", append(args, "--requirepass-file", file)...)
	r := redis.NewClient(&redis.Options{Addr: framework.Addr(port), Password: "sekret", MaxRetries: -1, DisableIdentity: true, Protocol: 2})
	defer r.Close()
	framework.Eventually(t, 10*time.Second, "it decides", func() bool {
		_, err := framework.Client{T: t, Client: r}.Throttle("k", 1, 1, 60, 1)
		return err == nil
	})
}
