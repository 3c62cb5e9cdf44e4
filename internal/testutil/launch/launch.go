// Package launch starts the servers around a cluster. Package proc/nodes starts the nodes.
package launch

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/testutil/testenv"
	"limitd/proc"
)

// Redis runs a Redis or Valkey server without persistence until the test ends, and returns its address.
func Redis(t testing.TB, program string, args ...string) string {
	t.Helper()
	addrs, err := proc.FreeAddrs(1)
	testenv.Must(t, err)
	host, port, _ := net.SplitHostPort(addrs[0])
	dir := t.TempDir()
	args = append([]string{"--bind", host, "--port", port, "--save", "", "--dir", dir}, args...)
	p, err := proc.Start(program, filepath.Join(dir, "log"), nil, testenv.Program(t, program), args...)
	testenv.Must(t, err)
	t.Cleanup(func() { p.Kill() })
	AwaitPort(t, p, addrs[0])
	return addrs[0]
}

// AwaitPort waits until a process accepts connections.
func AwaitPort(t testing.TB, p *proc.Process, addr string) {
	t.Helper()
	testenv.Must(t, proc.Await(t.Context(), "nothing listens", time.Minute, func(context.Context) error {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			conn.Close()
		}
		return err
	}, p))
}

// Proxy is a process of `limitd proxy`.
type Proxy struct {
	*proc.Process
	Addr, HTTP string
}

// StartProxy starts a proxy for some nodes, and waits until it has found their leader.
func StartProxy(ctx context.Context, limitd, log string, addrs []string) (*Proxy, error) {
	own, err := proc.FreeAddrs(2)
	if err != nil {
		return nil, err
	}
	p := &Proxy{Addr: own[0], HTTP: own[1]}
	p.Process, err = proc.Start("proxy", log, nil, limitd, "proxy", "--addr", strings.Join(addrs, ","), "--listen", p.Addr, "--http-listen", p.HTTP)
	if err != nil {
		return nil, err
	}
	ready := func(context.Context) error {
		_, err := p.Get("/readyz")
		return err
	}
	if err := proc.Await(ctx, "the proxy is not ready", time.Minute, ready, p.Process); err != nil {
		return nil, errors.Join(err, p.Kill())
	}
	return p, nil
}

// Get returns a page of the proxy, or an error unless its status is 200.
func (p *Proxy) Get(path string) (string, error) {
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Get("http://" + p.HTTP + path)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", path, response.Status, body)
	}
	return string(body), err
}

// Memory is a field of a process's status in /proc, such as RssAnon, in bytes.
func Memory(pid int, field string) (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	var kB int64
	_, err = fmt.Sscan(osutil.Fields(string(text))[field], &kB)
	return kB << 10, err
}
