//go:build linux && (e2e || deploy)

package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"limitd/internal/testutil/testenv"
)

// lan is a private network of hosts with a DNS server. It has no route to anywhere else.
type lan struct {
	t     *testing.T
	hub   *lanHost // has the bridge and the DNS server, and serves as the operator's machine
	hosts int
	names sync.Map // DNS name to IP addresses, separated by spaces

	dns      net.PacketConn
	dnsFault atomic.Int32 // the response code for every query, or dropQueries; 0: none
}

const dropQueries = -1

// lanHost has its own network, mount and host name namespaces.
type lanHost struct {
	t             *testing.T
	name, ip, dir string
	pid           string // of the process that holds the namespaces
}

func newLAN(t *testing.T) *lan {
	t.Helper()
	for _, program := range []string{"ip", "unshare", "nsenter"} {
		testenv.Program(t, program)
	}
	if out, err := exec.Command("unshare", "-n", "-m", "-u", "true").CombinedOutput(); err != nil {
		testenv.Missing(t, "needs root and namespaces: %s", out)
	}
	l := &lan{t: t}
	l.hub = l.newHost("hub")
	l.hub.sh("ip link add br0 address 02:00:00:00:00:01 type bridge; ip addr add $1/24 dev br0; ip link set br0 up", l.hub.ip)
	if err := l.hub.inside(func() (err error) {
		l.dns, err = net.ListenPacket("udp4", l.hub.ip+":53")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.dns.Close() })
	go l.serveDNS(l.dns)
	return l
}

func (l *lan) newHost(name string) *lanHost {
	l.t.Helper()
	l.hosts++
	h := &lanHost{t: l.t, name: name, ip: fmt.Sprintf("10.77.0.%d", l.hosts), dir: l.t.TempDir()}
	holder := launchBinary(l.t, "unshare", nil, h.dir, "host "+name, "-n", "-m", "-u", "--propagation", "private", "sh", "-c", "echo unshared; exec sleep 1200")
	holder.awaitLog("unshared\n")
	h.pid = strconv.Itoa(holder.pid())
	label, _, _ := strings.Cut(name, ".")
	h.sh("ip link set lo up; hostname $1; echo nameserver 10.77.0.1 > resolv.conf; mount --bind resolv.conf /etc/resolv.conf", label)
	return h
}

// add connects a new host and points name at it. Its host name is the first label.
func (l *lan) add(name string) *lanHost {
	l.t.Helper()
	h := l.newHost(name)
	l.hub.sh("ip link add v$1 type veth peer name eth0 netns $1; ip link set v$1 master br0 up", h.pid)
	h.sh("ip addr add $1/24 dev eth0; ip link set eth0 up", h.ip)
	l.names.Store(name, h.ip)
	return h
}

// serveDNS answers queries for IPv4 addresses from l.names.
func (l *lan) serveDNS(conn net.PacketConn) {
	for {
		b := make([]byte, 2048)
		n, from, err := conn.ReadFrom(b[:1024])
		if err != nil {
			return
		}
		var labels []string
		at := 12 // after the header
		for ; at < n && b[at] != 0; at += 1 + int(b[at]) {
			labels = append(labels, string(b[at+1:][:b[at]]))
		}
		b = b[:at+5]
		copy(b[2:], []byte{0x85, 0x80, 0, 1, 0, 0, 0, 0, 0, 0}) // an authoritative reply
		ips, known := l.names.Load(strings.Join(labels, "."))
		fault := l.dnsFault.Load()
		switch {
		case fault == dropQueries:
			continue
		case fault != 0:
			b[3] |= byte(fault)
		case !known:
			b[3] |= 3 // no such name
		case b[at+2] == 1: // type A
			for ip := range strings.FieldsSeq(ips.(string)) {
				b[7]++
				b = append(append(b, 0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4), net.ParseIP(ip).To4()...)
			}
		}
		conn.WriteTo(b, from)
	}
}

// dial connects from the hub to a name of this network.
func (l *lan) dial(ctx context.Context, _, address string) (conn net.Conn, err error) {
	host, port, _ := net.SplitHostPort(address)
	ip, ok := l.names.Load(host)
	if !ok {
		return nil, fmt.Errorf("no host %s", host)
	}
	err = l.hub.inside(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp4", net.JoinHostPort(ip.(string), port))
		return err
	})
	return conn, err
}

// inside runs f on a thread in the host's network namespace.
func (h *lanHost) inside(f func() error) error {
	ns, err := os.Open("/proc/" + h.pid + "/ns/net")
	if err != nil {
		return err
	}
	defer ns.Close()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread is not reused
		err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			err = f()
		}
		done <- err
	}()
	return <-done
}

// enter returns the arguments with which nsenter runs argv in the host's directory.
func (h *lanHost) enter(argv ...string) []string {
	return append([]string{"-t", h.pid, "-n", "-m", "-u", "-w", "--"}, argv...)
}

// start runs a program on the host, with env added to the test's environment.
func (h *lanHost) start(env []string, argv ...string) *process {
	h.t.Helper()
	return launchBinary(h.t, "nsenter", env, h.dir, h.name, h.enter(argv...)...)
}

// run runs a program to its end and returns all its output.
func (h *lanHost) run(env []string, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", h.enter(argv...)...)
	cmd.Env, cmd.WaitDelay = append(os.Environ(), env...), 5*time.Second
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// sh runs a script that must succeed.
func (h *lanHost) sh(script string, args ...string) string {
	h.t.Helper()
	out, err := h.run(nil, append([]string{"sh", "-ec", script, "sh"}, args...)...)
	if err != nil {
		h.t.Fatalf("on %s: %s %q: %v\n%s", h.name, script, args, err, out)
	}
	return out
}

// write creates a file in the host's directory and returns its path.
func (h *lanHost) write(name, text string) string {
	h.t.Helper()
	path := filepath.Join(h.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		h.t.Fatal(err)
	}
	return path
}

func (p *process) awaitLog(text string) {
	p.t.Helper()
	eventually(p.t, 2*time.Minute, p.name+" to print "+text, func() bool {
		running, found := p.running(), strings.Contains(p.out.String(), text)
		if !running && !found {
			p.t.Fatalf("%s ended without printing %q", p.name, text)
		}
		return found
	})
}

var lanPassword = []string{"LIMITD_REQUIREPASS=pw", "LIMITD_PASSWORD=pw"}

func (h *lanHost) serve(flags string) *process {
	return h.start(lanPassword, append([]string{tools.limitd, "serve"}, strings.Fields(flags)...)...)
}

func (h *lanHost) cli(args string) (string, error) {
	return h.run(lanPassword, append([]string{tools.limitd}, strings.Fields(args)...)...)
}

// awaitCLI repeats a subcommand until its output matches pattern.
func (h *lanHost) awaitCLI(args, pattern string) {
	h.t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		out, _ := h.cli(args)
		if regexp.MustCompile(pattern).MatchString(out) {
			return
		}
		if time.Now().After(end) {
			h.t.Fatalf("limitd %s printed %q, want %s", args, out, pattern)
		}
	}
}

// chargeEach waits for the hosts to be voters, and charges one key through each of them.
func (l *lan) chargeEach(left int, hosts ...*lanHost) {
	l.t.Helper()
	for _, h := range hosts {
		id, _, _ := strings.Cut(h.name, ".")
		left--
		l.hub.awaitCLI(fmt.Sprintf("cluster wait %s --addr %s:6380", id, h.name), "caught up")
		l.hub.awaitCLI(fmt.Sprintf("take k 100/365d --json --id call-%d --addr %s:6380", left, h.name), fmt.Sprintf(`"remaining": %d\b`, left))
	}
}

func threeHosts(t *testing.T) (l *lan, a, b, c *lanHost) {
	t.Parallel()
	l = newLAN(t)
	return l, l.add("a.test"), l.add("b.test"), l.add("c.test")
}
