package sim

import (
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"
)

// proxyFaults are those between the proxies and the nodes. Kills, pauses and lost power reach the proxies too.
var proxyFaults = []fault{
	{"unplug", 5, func(w *world, rng *rand.Rand) func() { return w.unplug(w.victim(rng)) }},
	{"hide a node from the proxies", 3, func(w *world, rng *rand.Rand) func() {
		return w.cutPaths(proxyPaths(rng.IntN(2) == 0, w.victim(rng)))
	}},
	{"hide all nodes from the proxies", 2, func(w *world, rng *rand.Rand) func() {
		return w.cutPaths(proxyPaths(rng.IntN(2) == 0, w.machines...))
	}},
	{"NAT forgets", 3, func(w *world, _ *rand.Rand) func() {
		for host, s := range w.proxies.Range {
			if s := s.(*sidecar); host != busyHost && !s.ready() {
				s.excuses.Store(3)
			}
			w.net.forget(host.(string))
		}
		return nil
	}},
	{"lose the quorum", 2, func(w *world, rng *rand.Rand) func() {
		survivor := w.victim(rng)
		return w.kill(false, slices.DeleteFunc(w.inUse(), func(m *machine) bool { return m == survivor })...)
	}},
}

// proxyPaths returns the paths between some machines and all proxies.
func proxyPaths(onlyReplies bool, machines ...*machine) (all []path) {
	for _, m := range machines {
		for _, host := range proxyHosts {
			all = append(all, path{m.member.Peer, host})
			if !onlyReplies {
				all = append(all, path{host, m.member.Peer})
			}
		}
	}
	return all
}

// unplug drops all packets of some machines.
func (w *world) unplug(those ...*machine) (undo func()) {
	all := proxyPaths(false, those...)
	touches := func(from, to *machine) bool { return slices.Contains(those, from) || slices.Contains(those, to) }
	w.paths(touches, func(p path) { all = append(all, p) })
	return w.cutPaths(all)
}

// moment is a place between two commands of a session, at which a fault kills the leader.
type moment struct {
	name  string
	after string // a part of the command before it
	async bool
}

var moments = [...]moment{
	{"inside MULTI", "\nDECRBY\r", false},
	{"between WATCH and EXEC", "\nWATCH\r", false},
	{"before WAIT", "\nINCR\r", true},
}

func (m moment) count() string { return "leaders killed " + m.name }

// momentConn is a session's connection. It tells a fault that waits for a moment when that has come.
type momentConn struct {
	net.Conn
	w       *world
	async   bool
	command string // the last
}

func (c *momentConn) Write(b []byte) (int, error) {
	c.command = string(b)
	return c.Conn.Write(b)
}

func (c *momentConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	for i, m := range moments {
		if n > 0 && b[0] != '-' && c.async == m.async && strings.Contains(c.command, m.after) {
			select {
			case c.w.reached[i] <- struct{}{}:
			default:
			}
		}
	}
	return n, err
}

// momentFaults returns a fault for each moment.
func (w *world) momentFaults() (all []fault) {
	for i, at := range moments {
		all = append(all, fault{"kill " + at.name, 3, func(w *world, rng *rand.Rand) func() {
			power := rng.IntN(2) == 0
			select {
			case <-w.reached[i]:
			case <-time.After(5 * time.Second):
				return nil
			}
			m := w.leader()
			if m == nil {
				return nil
			}
			w.count(at.count(), 1)
			return w.kill(power, m)
		}})
		w.reached[i] = make(chan struct{})
	}
	return all
}
