package proxycmd

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"

	"limitd/internal/config"
)

// listener returns the listener for clients.
func (f *proxyFlags) listener() (net.Listener, error) {
	path, isUnix := strings.CutPrefix(f.listen, "unix:")
	if !isUnix {
		loopback, err := config.CheckAddress(f.listen)
		if err != nil {
			return nil, err
		}
		if !loopback && !f.insecure {
			return nil, errors.New("other machines can reach it, and clients send their passwords to it without TLS: use 127.0.0.1, or pass --insecure on a trusted network")
		}
	}
	switch {
	case os.Getenv("LISTEN_PID") == strconv.Itoa(os.Getpid()):
		return f.systemdListener()
	case isUnix:
		return listenUnix(path)
	}
	return net.Listen("tcp", f.listen)
}

// systemdListener returns the socket that systemd has passed; see sd_listen_fds(3). systemd keeps it open
// during a restart, so new connections wait for the next process.
func (f *proxyFlags) systemdListener() (net.Listener, error) {
	if f.cluster {
		return nil, errors.New("--cluster and --sharded open their own ports, and cannot use systemd's socket: disable limitd-proxy.socket")
	}
	if count := os.Getenv("LISTEN_FDS"); count != "1" {
		return nil, fmt.Errorf("systemd has passed %.8q sockets, expected 1: to replace the unit's address, put an empty ListenStream= before yours", count)
	}
	file := os.NewFile(3, "systemd's socket")
	defer file.Close()
	ln, err := net.FileListener(file)
	if err != nil {
		return nil, err
	}
	if !isAddress(ln.Addr(), f.listen) {
		ln.Close()
		return nil, fmt.Errorf("systemd's socket is on %s: give --listen and the unit's ListenStream the same address", ln.Addr())
	}
	return ln, nil
}

// isAddress reports whether a value of --listen names an address.
func isAddress(addr net.Addr, listen string) bool {
	got, ok := addr.(*net.TCPAddr)
	if !ok {
		return listen == "unix:"+addr.String()
	}
	want, err := net.ResolveTCPAddr("tcp", listen)
	if err != nil || want.Port != got.Port {
		return false
	}
	return want.IP.Equal(got.IP) || (want.IP == nil && got.IP.IsUnspecified())
}

// listenUnix listens on a socket file that every local user may use, as they may use a loopback port. It
// replaces the socket of a proxy that was killed.
func listenUnix(path string) (net.Listener, error) {
	if path == "" {
		return nil, errors.New("expected a path, as in unix:redis.sock")
	}
	if info, err := os.Lstat(path); err == nil && info.Mode()&os.ModeSocket != 0 {
		conn, err := net.Dial("unix", path)
		if err == nil {
			conn.Close()
		} else if errors.Is(err, syscall.ECONNREFUSED) {
			os.Remove(path)
		}
	}
	ln, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, 0o666); err != nil {
		ln.Close()
		return nil, err
	}
	return ln, nil
}
