package netns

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

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// LAN is a private network of hosts with a DNS server. It has no route to anywhere else.
type LAN struct {
	T     *testing.T
	Hub   *Host // has the bridge and the DNS server, and serves as the operator's machine
	hosts int
	Names sync.Map // DNS name to IP addresses, separated by spaces

	DNS      net.PacketConn
	DNSFault atomic.Int32 // the response code for every query, or DropQueries; 0: none
}

// DropQueries is the value of LAN.DNSFault that leaves all queries unanswered.
const DropQueries = -1

// Host is a machine on a [LAN], with its own network, mount and host name namespaces.
type Host struct {
	T             *testing.T
	Name, IP, Dir string
	PID           string // of the process that holds the namespaces
}

// NewLAN creates a network whose only host is the hub. Without root, it calls [testenv.Missing].
func NewLAN(t *testing.T) *LAN {
	t.Helper()
	for _, program := range []string{"ip", "unshare", "nsenter"} {
		testenv.Program(t, program)
	}
	if out, err := exec.Command("unshare", "-n", "-m", "-u", "true").CombinedOutput(); err != nil {
		testenv.Missing(t, "needs root and namespaces: %s", out)
	}
	l := &LAN{T: t}
	l.Hub = l.newHost("hub")
	l.Hub.Shell("ip link add br0 address 02:00:00:00:00:01 type bridge; ip addr add $1/24 dev br0; ip link set br0 up", l.Hub.IP)
	if err := l.Hub.inside(func() (err error) {
		l.DNS, err = net.ListenPacket("udp4", l.Hub.IP+":53")
		return err
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.DNS.Close() })
	go l.serveDNS(l.DNS)
	return l
}

func (l *LAN) newHost(name string) *Host {
	l.T.Helper()
	l.hosts++
	h := &Host{T: l.T, Name: name, IP: fmt.Sprintf("10.77.0.%d", l.hosts), Dir: l.T.TempDir()}
	holder := framework.LaunchProgram(l.T, "unshare", nil, h.Dir, "host "+name, "-n", "-m", "-u", "--propagation", "private", "sh", "-c", "echo unshared; exec sleep 3600")
	holder.AwaitLog("unshared\n")
	h.PID = strconv.Itoa(holder.PID())
	label, _, _ := strings.Cut(name, ".")
	h.Shell("ip link set lo up; hostname $1; echo nameserver 10.77.0.1 > resolv.conf; mount --bind resolv.conf /etc/resolv.conf", label)
	return h
}

// Add connects a new host and points name at it. Its host name is the first label.
func (l *LAN) Add(name string) *Host {
	l.T.Helper()
	h := l.newHost(name)
	l.Hub.Shell("ip link add v$1 type veth peer name eth0 netns $1", h.PID)
	return l.connect(h)
}

// connect brings up both ends of a host's link.
func (l *LAN) connect(h *Host) *Host {
	l.T.Helper()
	l.Hub.Shell("ip link set v$1 master br0 up", h.PID)
	h.Shell("ip addr add $1/24 dev eth0; ip link set eth0 up", h.IP)
	l.Names.Store(h.Name, h.IP)
	return h
}

// serveDNS answers queries for IPv4 addresses from l.names.
func (l *LAN) serveDNS(conn net.PacketConn) {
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
		ips, known := l.Names.Load(strings.Join(labels, "."))
		fault := l.DNSFault.Load()
		switch {
		case fault == DropQueries:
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

// Dial connects from the hub to a name of this network.
func (l *LAN) Dial(ctx context.Context, _, address string) (conn net.Conn, err error) {
	host, port, _ := net.SplitHostPort(address)
	ip, ok := l.Names.Load(host)
	if !ok {
		return nil, fmt.Errorf("no host %s", host)
	}
	err = l.Hub.inside(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp4", net.JoinHostPort(ip.(string), port))
		return err
	})
	return conn, err
}

// Listen opens a TCP port of the host, until the test ends.
func (h *Host) Listen(address string) (ln net.Listener) {
	h.T.Helper()
	if err := h.inside(func() (err error) {
		ln, err = net.Listen("tcp4", address)
		return err
	}); err != nil {
		h.T.Fatal(err)
	}
	h.T.Cleanup(func() { ln.Close() })
	return ln
}

// inside runs f on a thread in the host's network namespace.
func (h *Host) inside(f func() error) error {
	ns, err := os.Open("/proc/" + h.PID + "/ns/net")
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

// NsenterArgs returns the arguments with which nsenter runs argv in the host's directory.
func (h *Host) NsenterArgs(argv ...string) []string {
	return append([]string{"-t", h.PID, "-n", "-m", "-u", "-w", "--"}, argv...)
}

// Start runs a program on the host, with env added to the test's environment.
func (h *Host) Start(env []string, argv ...string) *framework.Process {
	h.T.Helper()
	return framework.LaunchProgram(h.T, "nsenter", env, h.Dir, h.Name, h.NsenterArgs(argv...)...)
}

// Run runs a program to its end and returns all its output.
func (h *Host) Run(env []string, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", h.NsenterArgs(argv...)...)
	cmd.Env, cmd.WaitDelay = append(os.Environ(), env...), 5*time.Second
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// Shell runs a script on the host and returns its output. The script must succeed.
func (h *Host) Shell(script string, args ...string) string {
	h.T.Helper()
	out, err := h.Run(nil, append([]string{"sh", "-ec", script, "sh"}, args...)...)
	if err != nil {
		h.T.Fatalf("on %s: %s %q: %v\n%s", h.Name, script, args, err, out)
	}
	return out
}

// WriteFile creates a file in the host's directory and returns its path.
func (h *Host) WriteFile(name, text string) string {
	h.T.Helper()
	path := filepath.Join(h.Dir, name)
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		h.T.Fatal(err)
	}
	return path
}

// PasswordEnv gives nodes and subcommands the same password.
var PasswordEnv = []string{"LIMITD_REQUIREPASS=pw", "LIMITD_PASSWORD=pw"}

// Serve starts `limitd serve` on the host, with [PasswordEnv].
func (h *Host) Serve(flags string) *framework.Process {
	return h.Start(PasswordEnv, append([]string{framework.Binary, "serve"}, strings.Fields(flags)...)...)
}

// CLI runs a subcommand of limitd on the host, with [PasswordEnv], and returns its output.
func (h *Host) CLI(args string) (string, error) {
	return h.Run(PasswordEnv, append([]string{framework.Binary}, strings.Fields(args)...)...)
}

// AwaitCLI repeats a subcommand until its output matches pattern.
func (h *Host) AwaitCLI(args, pattern string) {
	h.T.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(200 * time.Millisecond) {
		out, _ := h.CLI(args)
		if regexp.MustCompile(pattern).MatchString(out) {
			return
		}
		if time.Now().After(end) {
			h.T.Fatalf("limitd %s printed %q, want %s", args, out, pattern)
		}
	}
}

// ChargeEach waits for the hosts to be voters, and charges one key through each. It checks that the
// remaining units count down from left.
func (l *LAN) ChargeEach(left int, hosts ...*Host) {
	l.T.Helper()
	for _, h := range hosts {
		id, _, _ := strings.Cut(h.Name, ".")
		left--
		l.Hub.AwaitCLI(fmt.Sprintf("cluster wait %s --addr %s:6380", id, h.Name), "caught up")
		l.Hub.AwaitCLI(fmt.Sprintf("take k 100/365d --json --id call-%d --addr %s:6380", left, h.Name), fmt.Sprintf(`"remaining": %d\b`, left))
	}
}

// ThreeHosts marks the test as parallel, and creates a network with a.test, b.test and c.test.
func ThreeHosts(t *testing.T) (l *LAN, a, b, c *Host) {
	t.Parallel()
	l = NewLAN(t)
	return l, l.Add("a.test"), l.Add("b.test"), l.Add("c.test")
}
