//go:build failover

package failover

import (
	"slices"
	"syscall"
	"time"
)

// faultTime is how long a hang or a partition lasts.
const faultTime = 6 * time.Second

// A fault returns when it is over.
type fault func(s *store, primary *server, replicas []*server)

var faults = []struct {
	name  string
	apply fault
}{
	{"Primary is killed", kill},
	{"Primary hangs for 6 s", hang},
	{"Partition for 6 s", partition},
	{"Rolling restart", restartAll},
}

// outlast waits for faultTime. It fails the run if the fault has caused no failover.
func outlast(s *store, replicas []*server) {
	time.Sleep(faultTime)
	s.await("a new primary", func() bool { return slices.ContainsFunc(replicas, s.isPrimary) })
}

func kill(s *store, primary *server, replicas []*server) {
	primary.Kill()
	outlast(s, replicas)
}

func hang(s *store, primary *server, replicas []*server) {
	must(s.t, primary.Cmd.Process.Signal(syscall.SIGSTOP))
	outlast(s, replicas)
	must(s.t, primary.Cmd.Process.Signal(syscall.SIGCONT))
}

// partition cuts the primary off from all other servers. The application still reaches every server.
func partition(s *store, primary *server, replicas []*server) {
	heal := s.cutOff(primary)
	outlast(s, replicas)
	heal()
}

func (s *store) cutOff(n *server) (heal func()) {
	s.lan.Hub.Shell(`nft "add table bridge cut; add chain bridge cut c { type filter hook forward priority 0; ip saddr $1 drop; ip daddr $1 drop; }"`, n.host.IP)
	return func() { s.lan.Hub.Shell("nft delete table bridge cut") }
}

// restartAll restarts the replicas and then the primary, and waits after each step until the store is healthy.
func restartAll(s *store, primary *server, replicas []*server) {
	for _, n := range append(replicas, primary) {
		if n == primary {
			s.handOver(replicas[0])
			s.roles()
		}
		n.Terminate()
		n.Process = n.start()
		s.roles()
	}
}
