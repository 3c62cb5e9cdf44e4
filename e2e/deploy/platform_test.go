//go:build deploy

package deploy

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/e2e/framework/s3test"
	"limitd/internal/testutil/testenv"
)

// platform starts nodes as deploy/aws/ecs.yaml defines them, each on a new host.
type platform struct {
	*netns.LAN
	parameters  values
	stack       stack
	node, admin ecsContainer
	adminHost   *netns.Host
	s3          *s3test.Server
	s3Refuses   atomic.Bool
	balanced    bool // the name leads to a load balancer with one address for each zone, not to the nodes
	tasks       []*task
}

type task struct {
	*netns.Host
	*framework.Process
	zone      int
	container ecsContainer
}

const maxTasks = 16

// taskIP returns an address in a zone's subnet; see stackValues.
func taskIP(zone, i int) string { return fmt.Sprint("10.77.0.", 32*(zone+1)+i) }

// newPlatform creates a stack without tasks. Its backups have the test's name as their prefix.
func newPlatform(t *testing.T, s3 *s3test.Server, parameters values) *platform {
	p := &platform{LAN: netns.NewLAN(t), s3: s3, parameters: values{"BackupPrefix": t.Name()}}
	p.update(parameters)
	p.adminHost = p.Add("admin.test")
	p.serveS3(p.adminHost, "AdminTask")
	return p
}

// update changes parameters or secrets, for the tasks that start from now on.
func (p *platform) update(changes values) {
	maps.Copy(p.parameters, changes)
	p.stack = readStack(p.T, "ecs.yaml", p.parameters)
	p.node = p.stack.container("NodeTask")
	p.admin = p.stack.container("AdminTask")
}

// serveS3 gives a host S3 and credentials. A request that the task definition's role does not allow fails the test.
func (p *platform) serveS3(h *netns.Host, definition string) {
	role := p.stack.Resources[p.stack.Resources[definition].Properties.TaskRole]
	actions := map[string]string{"GET": "s3:GetObject", "PUT": "s3:PutObject", "DELETE": "s3:DeleteObject"}
	go http.Serve(h.Listen(s3Address), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		action, arn := actions[r.Method], "arn:aws:s3:::"+strings.Trim(r.URL.Path, "/")
		if r.URL.Query().Has("list-type") {
			action = "s3:ListBucket"
		}
		if r.URL.Path != "/role" && !role.allows(action, arn) {
			p.T.Errorf("the role of %s does not allow %s %s", definition, r.Method, r.URL)
		}
		if p.s3Refuses.Load() {
			s3test.Refuse(w, r, nil)
			return
		}
		p.s3.ServeHTTP(w, r)
	}))
}

// addLoadBalancer points the name at HAProxy, with the settings that docs/aws.md has for an auto-scaling group.
func (p *platform) addLoadBalancer() {
	p.balanced = true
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
	p.Hub.Start(nil, testenv.Program(p.T, "haproxy"), "-db", "-f", p.Hub.WriteFile("haproxy.cfg", config))
	p.Names.Store(nodesName, strings.Join(ips, " "))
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
		p.serveS3(h, "NodeTask")
		tk := &task{h, p.node.start(h), zone, p.node}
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
		p.Names.Store(p.stack.Outputs["Address"].Value, strings.Join(ips, " "))
	}
}

func (p *platform) healthy(tk *task) bool {
	_, err := tk.container.run(tk.Host, tk.container.HealthCheck.Command[2:]...)
	return err == nil
}

func (p *platform) awaitHealthy(tasks []*task) {
	for _, tk := range tasks {
		framework.Eventually(p.T, time.Minute, tk.IP+" is healthy", func() bool {
			time.Sleep(100 * time.Millisecond)
			return p.healthy(tk)
		})
	}
}

func awaitVotes(tasks []*task) {
	votes := regexp.MustCompile(`(?s)"role": "(leader|follower)".*"voters": 3`)
	for _, tk := range tasks {
		framework.Eventually(tk.Host.T, time.Minute, tk.IP+" is one of three voters", func() bool {
			time.Sleep(100 * time.Millisecond)
			out, _ := tk.container.run(tk.Host, "cluster", "status", "--json", "--addr=127.0.0.1")
			return votes.MatchString(out)
		})
	}
}

func (tk *task) die() {
	tk.Shell("ip link set eth0 down")
	tk.Kill()
}

// startCluster starts three tasks, and waits until they are healthy.
func (p *platform) startCluster() []*task {
	live := p.launch(nil)
	p.publish(live)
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
	signalStop(old)
	p.awaitHandover(old)
	awaitVotes(live)
	return live
}

func signalStop(tasks []*task) {
	for _, tk := range tasks {
		tk.Cmd.Process.Signal(syscall.SIGTERM)
	}
}

func (p *platform) awaitStopped(tasks []*task) {
	for _, tk := range tasks {
		if code := tk.Wait(time.Minute); code != 0 {
			p.T.Errorf("%s exited with code %d", tk.IP, code)
		}
		tk.die()
	}
}

func (p *platform) awaitHandover(tasks []*task) {
	p.awaitStopped(tasks)
	for _, tk := range tasks {
		if log := tk.Out.String(); strings.Contains(log, "stopping anyway") || strings.Contains(log, "final backup") {
			p.T.Errorf("%s did not hand over", tk.IP)
		}
	}
}

// startSidecar runs the proxy of ecs-app.yaml on the hub, and returns a client of it.
func (p *platform) startSidecar() (*framework.Process, *redis.Client) {
	sidecar := readStack(p.T, "ecs-app.yaml", p.parameters).container("AppTask")
	sidecar.Command = append(sidecar.Command, "--timeout=10s")
	proxy := sidecar.start(p.Hub)
	proxy.AwaitLog("found the leader")
	return proxy, hubClient(p.LAN, "6380", "pw")
}

// countCalls increments the key "calls". Any error or wrong count fails the test.
func countCalls(t *testing.T, client *redis.Client) *framework.Counters {
	load := &framework.Counters{T: t}
	load.Start("INCR", func(n int64) error {
		time.Sleep(10 * time.Millisecond)
		got, err := client.Incr(t.Context(), "calls").Result()
		return framework.CompareCount(got, n, err)
	})
	load.AwaitProgress()
	return load
}
