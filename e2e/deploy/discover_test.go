//go:build deploy

package deploy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/internal/testutil/testenv"
)

// platform starts nodes as deploy/aws/ecs.yaml defines them, each on a new host.
type platform struct {
	*netns.LAN
	node, admin ecsContainer
	balanced    bool // the name leads to a load balancer with one address for each zone, not to the nodes
	tasks       []*task
}

type task struct {
	*netns.Host
	*framework.Process
	zone int
}

const maxTasks = 16

// taskIP returns an address in a zone's subnet; see stackValues.
func taskIP(zone, i int) string { return fmt.Sprint("10.77.0.", 32*(zone+1)+i) }

func newPlatform(t *testing.T, balanced bool) *platform {
	p := &platform{LAN: netns.NewLAN(t), balanced: balanced}
	p.node = readContainer(t, "ecs.yaml", "NodeTask")
	p.admin = readContainer(t, "ecs.yaml", "AdminTask")
	if !balanced {
		return p
	}
	// If no task of a zone is healthy, one that runs gets the connections.
	config := "global\nmaxconn 200\ndefaults\nmode tcp\ntimeout connect 1s\ntimeout client 5m\ntimeout server 5m\ndefault-server inter 300ms rise 1 fall 2\n"
	var ips []string
	for zone := range 3 {
		ip := fmt.Sprint("10.77.0.", 200+zone)
		p.Hub.Shell("ip addr add $1/24 dev br0", ip)
		ips = append(ips, ip)
		var servers string
		for i := range maxTasks {
			servers += fmt.Sprintf("server t%d %s check port 8380\n", i, taskIP(zone, i))
		}
		config += fmt.Sprintf("listen zone%d\nbind %s:6380,%[2]s:7380\nuse_backend all%[1]d if { nbsrv(zone%[1]d) 0 }\noption httpchk GET /readyz?sticky\n%[3]sbackend all%[1]d\n%[3]s", zone, ip, servers)
	}
	p.Hub.Start(nil, testenv.Program(t, "haproxy"), "-db", "-f", p.Hub.WriteFile("haproxy.cfg", config))
	p.Names.Store(nodesName, strings.Join(ips, " "))
	return p
}

// launch starts a task in each zone that has none of the given ones. Its host has a second address.
func (p *platform) launch(beside []*task) (started []*task) {
	for zone := range 3 {
		if slices.ContainsFunc(beside, func(tk *task) bool { return tk.zone == zone }) {
			continue
		}
		h := p.Add(fmt.Sprintf("t%d.test", len(p.tasks)))
		h.IP = taskIP(zone, len(p.tasks))
		p.Names.Delete(h.Name)
		h.Shell(`ip addr flush dev eth0; ip addr add $1/24 dev eth0; ip route add default via $2
			ip link add docker0 up type bridge; ip addr add 172.17.0.1/16 dev docker0`, h.IP, p.Hub.IP)
		tk := &task{h, p.node.start(h), zone}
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
		p.Names.Store(nodesName, strings.Join(ips, " "))
	}
}

func (p *platform) healthy(tk *task) bool {
	_, err := p.node.run(tk.Host, p.node.HealthCheck.Command[2:]...)
	return err == nil
}

func (p *platform) awaitHealthy(tasks []*task) {
	for _, tk := range tasks {
		framework.Eventually(p.T, time.Minute, tk.IP+" is healthy", func() bool { return p.healthy(tk) })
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

// startCluster runs the task for `cluster init`, which may start before the nodes do.
func (p *platform) startCluster() []*task {
	admin := p.admin.start(p.Hub)
	admin.AwaitLog("waiting")
	live := p.launch(nil)
	p.publish(live)
	if code := admin.Wait(time.Minute); code != 0 {
		p.T.Fatalf("cluster init exited with code %d", code)
	}
	p.awaitHealthy(live)
	return live
}

// refill replaces the tasks that have died, and waits for three voters.
func (p *platform) refill(live []*task) []*task {
	live = append(live, p.launch(live)...)
	p.awaitHealthy(live)
	p.publish(live)
	awaitVotes(live)
	return live
}

// replaceAll starts three tasks, and then stops the old ones at once.
func (p *platform) replaceAll(old []*task) []*task {
	live := p.launch(nil)
	p.awaitHealthy(live)
	p.publish(live)
	for _, tk := range old {
		tk.Cmd.Process.Signal(syscall.SIGTERM)
	}
	for _, tk := range old {
		if code := tk.Wait(30 * time.Second); code != 0 || strings.Contains(tk.Out.String(), "stopping anyway") {
			p.T.Errorf("a stopping node did not hand over; its exit code is %d", code)
		}
		tk.die()
	}
	awaitVotes(live)
	return live
}

// recoverQuorum runs `cluster recover`, and then the command that it prints. The survivor must stay healthy.
func (p *platform) recoverQuorum(survivor *task) {
	checks := &framework.Counters{T: p.T}
	defer checks.Stop()
	checks.Start("health check", func(int64) error {
		time.Sleep(50 * time.Millisecond)
		if !p.healthy(survivor) {
			return fmt.Errorf("the platform would replace the survivor %s", survivor.IP)
		}
		return nil
	})
	var command string
	framework.Eventually(p.T, 2*time.Minute, "cluster recover prints a command", func() bool {
		time.Sleep(time.Second)
		out, _ := p.admin.run(p.Hub, "cluster", "recover")
		command = regexp.MustCompile(`cluster recover --lost \S+ --yes`).FindString(out)
		return command != ""
	})
	if out, err := p.admin.run(p.Hub, strings.Fields(command)...); err != nil {
		p.T.Fatalf("%s: %v\n%s", command, err, out)
	}
	checks.AwaitProgress()
}

func TestDeployPlatformReplacesNodes(t *testing.T) {
	t.Parallel()
	for name, balanced := range map[string]bool{"DNS": false, "load balancer": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPlatform(t, balanced)
			live := p.startCluster()
			sidecar := readContainer(t, "ecs-app.yaml", "AppTask")
			_, client := proxyOnHub(p.LAN, "--timeout 10s "+strings.Join(sidecar.Command[1:], " "))
			load := &framework.Counters{T: t}
			defer load.Stop()
			load.Start("INCR", func(n int64) error {
				time.Sleep(10 * time.Millisecond)
				got, err := client.Incr(t.Context(), "calls").Result()
				return framework.CompareCount(got, n, err)
			})

			for range 2 {
				live[0].die()
				live = p.refill(live[1:])
				load.AwaitProgress()
			}

			live = p.replaceAll(live)
			load.AwaitProgress()
			load.Stop()
			p.Hub.AwaitCLI("cluster wait --addr "+nodesName, "caught up")
			if out, _ := p.Hub.CLI("cluster nodes --addr " + nodesName); strings.Contains(out, "Next:") {
				t.Errorf("replaced nodes need an operator:\n%s", out)
			}
			var metrics string
			for _, tk := range live {
				metrics += p.Hub.Shell("curl -sf --noproxy '*' -u default:pw http://$1:8380/metrics", tk.IP)
			}
			if !strings.Contains(metrics, "\nlimitd_raft_unreachable_members 0\n") {
				t.Error("replaced nodes raise an alert")
			}

			countIsBack := func() bool {
				got, _ := client.Get(t.Context(), "calls").Int64()
				return got == load.Calls[0].Load()
			}

			// The procedures of docs/recovery.md.
			live[0].die()
			live[1].die()
			survivor := live[2]
			p.publish(live[2:])
			live = append(p.launch(live[2:]), survivor)
			survivor.AwaitCLI("health --addr 127.0.0.1", "not ready")
			p.Hub.AwaitCLI("cluster nodes --addr "+nodesName, "Keep .* running")
			p.Hub.AwaitCLI("snapshot save --output state.snapshot --addr "+nodesName, "state.snapshot")
			p.recoverQuorum(survivor)
			p.refill(live)
			framework.Eventually(t, time.Minute, "the count is recovered", countIsBack)

			for _, tk := range live {
				tk.die()
			}
			live = p.launch(nil)
			p.publish(live)
			live[0].AwaitCLI("health --sticky --addr 127.0.0.1", "not ready.*limitd cluster init")
			p.Hub.AwaitCLI("cluster init --from state.snapshot --addr "+nodesName, "has started")
			framework.Eventually(t, time.Minute, "the count is restored", countIsBack)
		})
	}
}
