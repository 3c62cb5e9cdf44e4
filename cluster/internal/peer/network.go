package peer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"syscall"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/base/resolve"
	"limitd/internal/base/socket"
)

// Network carries the connections between nodes: the machine's, or a simulated one.
// Its connections keep order and lose nothing but their end, as TCP's do; one whose
// peer is gone ends by itself, with an error, after some time.
type Network interface {
	Listen(ctx context.Context, addr string) (net.Listener, error)
	Dial(ctx context.Context, addr string, deadline time.Time) (net.Conn, error)
}

// machineNetwork is TCP on this machine.
type machineNetwork struct {
	remote func() bool // addresses beyond loopback are allowed
	names  *resolve.Resolver
}

func newMachineNetwork(log *slog.Logger, remote func() bool) machineNetwork {
	return machineNetwork{remote: remote, names: &resolve.Resolver{Log: log}}
}

// userTimeout is for how long what was sent may stay unacknowledged.
const userTimeout = 30 * time.Second

// keepAlive finds a dead peer on an idle connection within about 11 s.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3}

// Listen binds addr.
func (m machineNetwork) Listen(ctx context.Context, addr string) (net.Listener, error) {
	lc := net.ListenConfig{KeepAliveConfig: keepAlive, Control: m.guard(addr)}
	ln, err := lc.Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return machineListener{ln}, nil
}

// Dial connects to addr, or to its last IP address if the name does not resolve.
func (m machineNetwork) Dial(ctx context.Context, addr string, deadline time.Time) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: keepAlive, Control: m.guard(addr)}
	conn, err := m.names.Dial(ctx, d, addr, deadline)
	if err != nil {
		return nil, err
	}
	setUserTimeout(conn)
	return socket.Wrap(conn), nil
}

// machineListener accepts connections that end when their peer is silent.
type machineListener struct{ net.Listener }

func (l machineListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		setUserTimeout(conn)
	}
	return socket.Wrap(conn), err
}

// guard refuses addresses beyond loopback without TLS or peers.insecure. It sees the
// address that is really used, after every name was resolved.
func (m machineNetwork) guard(name string) func(network, address string, _ syscall.RawConn) error {
	return func(_, address string, _ syscall.RawConn) error {
		if m.remote() {
			return nil
		}
		if ap, err := netip.ParseAddrPort(address); err == nil && ap.Addr().Unmap().IsLoopback() {
			return nil
		}
		return fmt.Errorf("peer address %q (%s) is not a loopback address: %w", name, address, errInsecure)
	}
}

var errInsecure = errors.New("peer traffic is unencrypted and unauthenticated: pass --cluster-secret-file, set peers.insecure = true if the network is trusted, or use loopback addresses")

// setUserTimeout ends a connection whose peer acknowledges nothing for
// userTimeout: keepalive is silent while data is unacknowledged.
func setUserTimeout(conn net.Conn) {
	tc, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	if rc, err := tc.SyscallConn(); err == nil {
		rc.Control(func(fd uintptr) {
			osutil.SetUserTimeout(int(fd), userTimeout)
		})
	}
}
