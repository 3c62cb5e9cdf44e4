//go:build linux && deploy

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

// platform starts nodes as docs/aws.md describes: each on a new host, with only variables.
type platform struct {
	*lan
	secret   string
	balanced bool // the name leads to a load balancer with one address for each zone, not to the nodes
	tasks    []*task
}

type task struct {
	*lanHost
	*process
}

const maxTasks = 12

func newPlatform(t *testing.T, balanced bool) *platform {
	secret, _, _ := limitd(t, "secret", "new")
	p := &platform{lan: newLAN(t), secret: secret, balanced: balanced}
	if !balanced {
		return p
	}
	// Task i is in zone i%3. If no task of a zone is healthy, one that runs gets the connections.
	config := "global\nmaxconn 200\ndefaults\nmode tcp\ntimeout connect 1s\ntimeout client 5m\ntimeout server 5m\ndefault-server inter 300ms rise 1 fall 2\n"
	var ips []string
	for zone := range 3 {
		ip := fmt.Sprint("10.77.0.", 200+zone)
		p.hub.sh("ip addr add $1/24 dev br0", ip)
		ips = append(ips, ip)
		var servers string
		for i := zone; i < maxTasks; i += 3 {
			servers += fmt.Sprintf("server t%d 10.77.0.%d check port 8380\n", i, i+2)
		}
		config += fmt.Sprintf("listen zone%d\nbind %s:6380,%[2]s:7380\nuse_backend all%[1]d if { nbsrv(zone%[1]d) 0 }\noption httpchk GET /readyz?sticky\n%[3]sbackend all%[1]d\n%[3]s", zone, ip, servers)
	}
	p.hub.start(nil, testenv.Program(t, "haproxy"), "-db", "-f", p.hub.write("haproxy.cfg", config))
	p.names.Store("limitd.test", strings.Join(ips, " "))
	return p
}

func (p *platform) launch(n int) (started []*task) {
	for range n {
		h := p.add(fmt.Sprintf("t%d.test", len(p.tasks)))
		env := []string{"LIMITD_DISCOVER=limitd.test", "LIMITD_CLUSTER_SECRET=" + p.secret, "LIMITD_HTTP_LISTEN=0.0.0.0:8380"}
		tk := &task{h, h.start(append(env, lanPassword...), tools.limitd, "serve")}
		p.tasks = append(p.tasks, tk)
		started = append(started, tk)
	}
	return started
}

func (p *platform) publish(tasks []*task) {
	var ips []string
	for _, tk := range tasks {
		ips = append(ips, tk.ip)
	}
	if !p.balanced {
		p.names.Store("limitd.test", strings.Join(ips, " "))
	}
}

func awaitHealthy(tasks []*task) {
	for _, tk := range tasks {
		tk.awaitCLI("health --sticky --addr 127.0.0.1", "^ready")
	}
}

func awaitVotes(tasks []*task) {
	for _, tk := range tasks {
		tk.awaitCLI("cluster status --json --addr 127.0.0.1", `(?s)"role": "(leader|follower)".*"voters": 3`)
	}
}

func (tk *task) die() {
	tk.sh("ip link set eth0 down")
	tk.kill()
}

func TestDeployPlatformReplacesNodes(t *testing.T) {
	t.Parallel()
	for name, balanced := range map[string]bool{"DNS": false, "load balancer": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPlatform(t, balanced)
			live := p.launch(3)
			p.publish(live)
			p.hub.awaitCLI("cluster init --addr limitd.test", "has started")
			awaitHealthy(live)
			_, client := p.proxyOnHub("--timeout 10s --addr limitd.test")
			load := &counters{t: t}
			defer load.stop()
			load.start("INCR", func(n int64) error {
				time.Sleep(10 * time.Millisecond)
				got, err := client.Incr(t.Context(), "calls").Result()
				return counted(got, n, err)
			})

			for range 2 {
				live[0].die()
				live = append(live[1:], p.launch(1)...)
				awaitHealthy(live)
				p.publish(live)
				awaitVotes(live)
				load.progress()
			}

			old := live
			live = p.launch(3)
			awaitHealthy(live)
			p.publish(live)
			for _, tk := range old {
				tk.cmd.Process.Signal(syscall.SIGTERM)
			}
			for _, tk := range old {
				if code := tk.wait(30 * time.Second); code != 0 || strings.Contains(tk.out.String(), "stopping anyway") {
					t.Errorf("a stopping node did not hand over; its exit code is %d", code)
				}
			}
			awaitVotes(live)
			load.progress()
			load.stop()
			p.hub.awaitCLI("cluster wait --addr limitd.test", "caught up")
			if out, _ := p.hub.cli("cluster nodes --addr limitd.test"); strings.Contains(out, "Next:") {
				t.Errorf("replaced nodes need an operator:\n%s", out)
			}
			var metrics string
			for _, tk := range live {
				metrics += p.hub.sh("curl -sf --noproxy '*' -u default:pw http://$1:8380/metrics", tk.ip)
			}
			if !strings.Contains(metrics, "\nlimitd_raft_unreachable_members 0\n") {
				t.Error("replaced nodes raise an alert")
			}

			// The procedure of docs/discovery.md for a lost quorum.
			live[0].die()
			live[1].die()
			survivor, waiting := live[2], p.launch(1)
			survivor.awaitCLI("health --addr 127.0.0.1", "not ready")
			awaitHealthy(live[2:])
			p.publish(slices.Concat(live[2:], waiting))
			p.hub.awaitCLI("cluster nodes --addr limitd.test", "Keep .* running")
			p.hub.awaitCLI("snapshot save --addr limitd.test --output state.snapshot", "state.snapshot")
			survivor.die()
			waiting[0].die()
			live = p.launch(3)
			p.publish(live)
			live[0].awaitCLI("health --sticky --addr 127.0.0.1", "not ready.*limitd cluster init")
			p.hub.awaitCLI("cluster init --addr limitd.test --from state.snapshot", "has started")
			eventually(t, time.Minute, "the count is back", func() bool {
				got, _ := client.Get(t.Context(), "calls").Int64()
				return got == load.made[0].Load()
			})
		})
	}
}
