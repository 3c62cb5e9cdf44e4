//go:build deploy

package deploy

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/internal/testutil/testenv"
)

// platform starts nodes as docs/aws.md describes: each on a new host, with only variables.
type platform struct {
	*netns.LAN
	secret   string
	balanced bool // the name leads to a load balancer with one address for each zone, not to the nodes
	tasks    []*task
}

type task struct {
	*netns.Host
	*framework.Process
}

const maxTasks = 12

func newPlatform(t *testing.T, balanced bool) *platform {
	secret, _, _ := framework.RunCLI(t, "secret", "new")
	p := &platform{LAN: netns.NewLAN(t), secret: secret, balanced: balanced}
	if !balanced {
		return p
	}
	// Task i is in zone i%3. If no task of a zone is healthy, one that runs gets the connections.
	config := "global\nmaxconn 200\ndefaults\nmode tcp\ntimeout connect 1s\ntimeout client 5m\ntimeout server 5m\ndefault-server inter 300ms rise 1 fall 2\n"
	var ips []string
	for zone := range 3 {
		ip := fmt.Sprint("10.77.0.", 200+zone)
		p.Hub.Shell("ip addr add $1/24 dev br0", ip)
		ips = append(ips, ip)
		var servers string
		for i := zone; i < maxTasks; i += 3 {
			servers += fmt.Sprintf("server t%d 10.77.0.%d check port 8380\n", i, i+2)
		}
		config += fmt.Sprintf("listen zone%d\nbind %s:6380,%[2]s:7380\nuse_backend all%[1]d if { nbsrv(zone%[1]d) 0 }\noption httpchk GET /readyz?sticky\n%[3]sbackend all%[1]d\n%[3]s", zone, ip, servers)
	}
	p.Hub.Start(nil, testenv.Program(t, "haproxy"), "-db", "-f", p.Hub.WriteFile("haproxy.cfg", config))
	p.Names.Store("limitd.test", strings.Join(ips, " "))
	return p
}

func (p *platform) launch(n int) (started []*task) {
	for range n {
		h := p.Add(fmt.Sprintf("t%d.test", len(p.tasks)))
		env := []string{"LIMITD_DISCOVER=limitd.test", "LIMITD_CLUSTER_SECRET=" + p.secret, "LIMITD_HTTP_LISTEN=0.0.0.0:8380"}
		tk := &task{h, h.Start(append(env, netns.PasswordEnv...), framework.Binary, "serve")}
		p.tasks = append(p.tasks, tk)
		started = append(started, tk)
	}
	return started
}

func (p *platform) publish(tasks []*task) {
	var ips []string
	for _, tk := range tasks {
		ips = append(ips, tk.IP)
	}
	if !p.balanced {
		p.Names.Store("limitd.test", strings.Join(ips, " "))
	}
}

func awaitHealthy(tasks []*task) {
	for _, tk := range tasks {
		tk.AwaitCLI("health --sticky --addr 127.0.0.1", "^ready")
	}
}

func awaitVotes(tasks []*task) {
	for _, tk := range tasks {
		tk.AwaitCLI("cluster status --json --addr 127.0.0.1", `(?s)"role": "(leader|follower)".*"voters": 3`)
	}
}

func (tk *task) die() {
	tk.Shell("ip link set eth0 down")
	tk.Kill()
}

func TestDeployPlatformReplacesNodes(t *testing.T) {
	t.Parallel()
	for name, balanced := range map[string]bool{"DNS": false, "load balancer": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPlatform(t, balanced)
			live := p.launch(3)
			p.publish(live)
			p.Hub.AwaitCLI("cluster init --addr limitd.test", "has started")
			awaitHealthy(live)
			_, client := proxyOnHub(p.LAN, "--timeout 10s --addr limitd.test")
			load := &framework.Counters{T: t}
			defer load.Stop()
			load.Start("INCR", func(n int64) error {
				time.Sleep(10 * time.Millisecond)
				got, err := client.Incr(t.Context(), "calls").Result()
				return framework.CompareCount(got, n, err)
			})

			for range 2 {
				live[0].die()
				live = append(live[1:], p.launch(1)...)
				awaitHealthy(live)
				p.publish(live)
				awaitVotes(live)
				load.AwaitProgress()
			}

			old := live
			live = p.launch(3)
			awaitHealthy(live)
			p.publish(live)
			for _, tk := range old {
				tk.Cmd.Process.Signal(syscall.SIGTERM)
			}
			for _, tk := range old {
				if code := tk.Wait(30 * time.Second); code != 0 || strings.Contains(tk.Out.String(), "stopping anyway") {
					t.Errorf("a stopping node did not hand over; its exit code is %d", code)
				}
			}
			awaitVotes(live)
			load.AwaitProgress()
			load.Stop()
			p.Hub.AwaitCLI("cluster wait --addr limitd.test", "caught up")
			if out, _ := p.Hub.CLI("cluster nodes --addr limitd.test"); strings.Contains(out, "Next:") {
				t.Errorf("replaced nodes need an operator:\n%s", out)
			}
			var metrics string
			for _, tk := range live {
				metrics += p.Hub.Shell("curl -sf --noproxy '*' -u default:pw http://$1:8380/metrics", tk.IP)
			}
			if !strings.Contains(metrics, "\nlimitd_raft_unreachable_members 0\n") {
				t.Error("replaced nodes raise an alert")
			}

			// The procedure of docs/discovery.md for a lost quorum.
			live[0].die()
			live[1].die()
			survivor, waiting := live[2], p.launch(1)
			survivor.AwaitCLI("health --addr 127.0.0.1", "not ready")
			awaitHealthy(live[2:])
			p.publish(slices.Concat(live[2:], waiting))
			p.Hub.AwaitCLI("cluster nodes --addr limitd.test", "Keep .* running")
			p.Hub.AwaitCLI("snapshot save --addr limitd.test --output state.snapshot", "state.snapshot")
			survivor.die()
			waiting[0].die()
			live = p.launch(3)
			p.publish(live)
			live[0].AwaitCLI("health --sticky --addr 127.0.0.1", "not ready.*limitd cluster init")
			p.Hub.AwaitCLI("cluster init --addr limitd.test --from state.snapshot", "has started")
			framework.Eventually(t, time.Minute, "the count is back", func() bool {
				got, _ := client.Get(t.Context(), "calls").Int64()
				return got == load.Calls[0].Load()
			})
		})
	}
}
