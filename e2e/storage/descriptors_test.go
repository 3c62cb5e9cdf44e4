//go:build e2e

package storage

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// openIdle opens n connections from another loopback address than the test's other clients.
func openIdle(t *testing.T, address string, n int, greeting string) (conns []net.Conn) {
	t.Helper()
	dialer := net.Dialer{Timeout: 20 * time.Second, LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	for range n {
		conn, err := dialer.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		io.WriteString(conn, greeting) // it may be refused already
		conns = append(conns, conn)
	}
	return conns
}

func openFiles(p *framework.Process) int {
	files, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.PID()))
	return len(files)
}

func TestIdleConnectionsLeaveFilesForTheLogAndThePeers(t *testing.T) {
	t.Parallel()
	const (
		httpGreeting = "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"
		grpcGreeting = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	)
	c := framework.NewCluster(t, 3, framework.PatientLimits)
	urls := c.EnableHTTP()
	ports := map[*framework.Node][]int{}
	for _, nd := range c.Nodes {
		p := framework.ReservePorts(t, 3)
		ports[nd] = p
		nd.Args = append(nd.Args, "--grpc-listen", framework.Addr(p[0]), "--sentinel-listen", framework.Addr(p[1]), "--redis-cluster-listen", framework.Addr(p[2]))
		startLimited(c, nd, "-n 1024")
	}
	c.AwaitAllReady()
	leader := c.Leader()
	leader.Client.MustThrottle("k", 9, 1, 3600, 3)

	for _, nd := range c.Nodes {
		last := openIdle(t, nd.Addr, 1100, "")[1099]
		last.SetDeadline(time.Now().Add(20 * time.Second))
		if _, err := io.ReadAll(last); err != nil {
			t.Fatalf("%s did not refuse the last client: %v", nd.ID, err)
		}
		framework.AwaitHTTP(t, urls[nd]+"/readyz", 200, "")
		if _, stderr, code := framework.RunCLI(t, "health", "--addr", nd.Addr, "--timeout", "30s"); code == 2 {
			t.Errorf("limitd health on the node's machine: %s", stderr)
		}
	}
	survivor := c.Others(leader)[0]
	openIdle(t, strings.TrimPrefix(urls[survivor], "http://"), 800, httpGreeting)
	openIdle(t, framework.Addr(ports[survivor][0]), 800, grpcGreeting)
	for _, address := range []string{framework.Addr(ports[survivor][1]), framework.Addr(ports[survivor][2]), survivor.PeerAddr} {
		openIdle(t, address, 500, "")
	}
	framework.Eventually(t, 20*time.Second, "all listeners are full", func() bool { return openFiles(survivor.Process) > 576 })
	t.Log("open files:", openFiles(survivor.Process))

	value := strings.Repeat("x", 60<<10)
	for batch := range 20 { // more than two segments
		args := []any{"MSET"}
		for i := range 30 {
			args = append(args, fmt.Sprint(batch, ":", i), value)
		}
		framework.Eventually(t, 20*time.Second, "a large write", func() bool { return leader.Client.Do(t.Context(), args...).Err() == nil })
	}
	for _, nd := range c.Nodes {
		c.AwaitCaughtUp(nd)
		if segments, _ := filepath.Glob(filepath.Join(nd.DataDir, "raft.wal", "*.wal")); len(segments) < 3 {
			t.Errorf("%s has only the segments %v", nd.ID, segments)
		}
	}
	survivor.Client.Backup() // also takes a snapshot
	leader.Kill()
	c.AwaitReady(survivor)
	if left := survivor.Client.MustThrottle("k", 9, 1, 3600, 1)[2]; left != 6 {
		t.Errorf("%d left after the failover, want 6", left)
	}
	for _, nd := range c.Nodes {
		out := nd.Out.String()
		if strings.Contains(out, "too many open files") {
			t.Errorf("%s ran out of files", nd.ID)
		}
		if !strings.Contains(out, "open_files=1024 resp_clients=288 http_clients=144 grpc_clients=144") {
			t.Errorf("%s did not log its bounds", nd.ID)
		}
	}
}

func TestFullProxyHasFilesToMoveItsClients(t *testing.T) {
	t.Parallel()
	const fits = 432
	c := framework.StartPatientCluster(t, 3)
	ports := framework.ReservePorts(t, 2)
	ready := "http://" + framework.Addr(ports[1]) + "/readyz"
	proxy := framework.LaunchProgram(t, "sh", nil, c.Dir, "proxy", "-c", `ulimit -n 1024 && exec "$@"`, "sh", framework.Binary, "proxy", "--timeout", "30s",
		"--addr", c.Nodes[0].Addr+","+c.Nodes[1].Addr+","+c.Nodes[2].Addr, "--listen", framework.Addr(ports[0]), "--http-listen", framework.Addr(ports[1]))
	framework.AwaitHTTP(t, ready, 200, "")
	conns := openIdle(t, framework.Addr(ports[0]), 1100, "")
	wantLine := func(conn net.Conn, prefix string) {
		t.Helper()
		conn.SetReadDeadline(time.Now().Add(time.Minute))
		if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.HasPrefix(line, prefix) {
			t.Fatalf("got %q, %v; want %q", line, err, prefix)
		}
	}
	wantLine(conns[fits], "-ERR max number of clients")
	allCount := func(want string) {
		t.Helper()
		for i, conn := range conns[:fits] {
			fmt.Fprintf(conn, "INCR k%d\r\n", i)
		}
		for _, conn := range conns[:fits] {
			wantLine(conn, want)
		}
		framework.AwaitHTTP(t, ready, 200, "")
	}
	allCount(":1\r")
	c.MakeLeader(c.Others(c.Leader())[0])
	allCount(":2\r")
	c.Leader().Kill()
	allCount(":3\r")
	if !strings.Contains(proxy.Out.String(), fmt.Sprint("open_files=1024 max_clients=", fits)) {
		t.Error("the proxy did not log its bound")
	}
}
