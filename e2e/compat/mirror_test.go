//go:build compat

package compat

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// The release switches to limitd. This build follows that switch and goes back. Then the two change
// roles, while a proxy of each runs.
func TestReleaseMirrorStaysSwitched(t *testing.T) {
	forEachReleaseSince(t, functionsEntry, func(t *testing.T, rel release) {
		addr := framework.ReserveAddr(t, 1)
		framework.LaunchProgram(t, testenv.Program(t, "redis-server-8.8"), nil, t.TempDir(), "redis", "--bind", "127.0.0.1", "--port", framework.PortOf(addr), "--save", "")
		source, url := framework.Dial(t, addr), "redis://"+addr
		c := rel.start(t, 1, "")
		nd := c.Nodes[0]
		rel.awaitLevel(c)
		source.Expect("OK", "MSET store redis count 7")
		nd.Client.Expect("OK", "SET store limitd")

		// A switch is refused if a proxy is late to confirm it, so commands are repeated.
		await := func(bin, command string, wantCode int, want string) {
			t.Helper()
			var out []byte
			done := framework.Poll(time.Minute, func() bool {
				cmd := exec.CommandContext(t.Context(), bin, append(strings.Fields(command), "--addr", nd.Addr)...)
				out, _ = cmd.CombinedOutput() // the exit code is compared
				return cmd.ProcessState.ExitCode() == wantCode && strings.Contains(string(out), want)
			})
			if !done {
				t.Fatalf("%s %s: want exit code %d and %q:\n%s", bin, command, wantCode, want, out)
			}
		}
		toLimitd := "mirror switch " + url + " limitd --force --exact count"
		toRedis := "mirror switch " + url + " redis"
		count := 7
		wantAnswering := func(store string, proxies ...proxy) {
			t.Helper()
			for _, p := range proxies {
				framework.Eventually(t, time.Minute, store+" answers", func() bool { return textReply(p.client, "GET store") == store })
				count++
				framework.WantReply(t, p.client, fmt.Sprint(count), "INCR", "count")
				framework.Eventually(t, time.Minute, "both stores have the call", func() bool {
					return textReply(source, "GET count") == fmt.Sprint(count) && textReply(nd.Client, "GET count") == fmt.Sprint(count)
				})
			}
		}

		old := startProxy(t, rel.bin, c, "--mirror", url)
		await(rel.bin, toLimitd, 0, "")
		wantAnswering("limitd", old)
		switches, backup := textReply(nd.Client, "RL.MIRROR GET"), nd.Client.Backup()
		nd.Client.Expect(`{*"limitd":true`, "RL.MIRROR GET")
		startRestored(t, backup).Client.Expect(switches, "RL.MIRROR GET")

		now := startProxy(t, framework.Binary, c, "--mirror", url)
		now.client.Expect("limitd", "GET store")
		wantAnswering("limitd", now)

		nd.Kill()
		c.StartAll()
		nd.Client.Expect(switches, "RL.MIRROR GET")
		wantAnswering("limitd", old, now)
		await(framework.Binary, "import redis "+url+" --match store --replace", 2, "has been switched to limitd")

		await(framework.Binary, toRedis, 0, "")
		wantAnswering("redis", old, now)
		await(framework.Binary, toLimitd, 0, "")
		wantAnswering("limitd", old, now)

		// Without a node, the proxies can learn of a switch only from the keys in Redis.
		nd.Kill()
		await(rel.bin, toRedis, 0, "")
		for _, p := range []proxy{old, now} {
			framework.AwaitHTTP(t, p.metrics, 200, "limitd_proxy_mirror_switched 0")
			framework.WantReply(t, p.client, fmt.Sprintf("[redis %d]", count), "MGET", "store", "count")
		}
	})
}
