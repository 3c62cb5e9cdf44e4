//go:build deploy

package deploy

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/s3test"
)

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
		out, _ := p.admin.run(p.adminHost, "cluster", "recover")
		command = regexp.MustCompile(`cluster recover --lost \S+ --yes`).FindString(out)
		return command != ""
	})
	if out, err := p.admin.run(p.adminHost, strings.Fields(command)...); err != nil {
		p.T.Fatalf("%s: %v\n%s", command, err, out)
	}
	checks.AwaitProgress()
}

func TestDeployPlatformReplacesNodes(t *testing.T) {
	t.Parallel()
	s3 := s3test.Start(t)
	for name, balanced := range map[string]bool{"DNS": false, "load balancer": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPlatform(t, s3, nil)
			if balanced {
				p.addLoadBalancer()
			}
			live := p.startCluster()
			_, client := p.startSidecar()
			load := countCalls(t, client)
			defer load.Stop()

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
