//go:build e2e

package e2e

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

func (p *process) openFiles() int {
	files, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", p.pid()))
	return len(files)
}

func TestIdleConnectionsLeaveFilesForTheLogAndThePeers(t *testing.T) {
	t.Parallel()
	const (
		httpGreeting = "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"
		grpcGreeting = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	)
	c := newCluster(t, 3, patientLimits)
	urls := c.withHTTP()
	ports := map[*node][]int{}
	for _, nd := range c.nodes {
		p := reservePorts(t, 3)
		ports[nd] = p
		nd.args = append(nd.args, "--grpc-listen", addr(p[0]), "--sentinel-listen", addr(p[1]), "--redis-cluster-listen", addr(p[2]))
		c.startLimited(nd, "-n 1024")
	}
	c.awaitAllDecide()
	leader := c.leader()
	leader.r.mustThrottle("k", 9, 1, 3600, 3)

	for _, nd := range c.nodes {
		last := openIdle(t, nd.resp, 1100, "")[1099]
		last.SetDeadline(time.Now().Add(20 * time.Second))
		if _, err := io.ReadAll(last); err != nil {
			t.Fatalf("%s did not refuse the last client: %v", nd.id, err)
		}
		awaitHTTP(t, urls[nd]+"/readyz", 200, "")
		if _, stderr, code := limitd(t, "health", "--addr", nd.resp, "--timeout", "30s"); code == 2 {
			t.Errorf("limitd health on the node's machine: %s", stderr)
		}
	}
	survivor := c.others(leader)[0]
	openIdle(t, strings.TrimPrefix(urls[survivor], "http://"), 800, httpGreeting)
	openIdle(t, addr(ports[survivor][0]), 800, grpcGreeting)
	for _, address := range []string{addr(ports[survivor][1]), addr(ports[survivor][2]), survivor.peer} {
		openIdle(t, address, 500, "")
	}
	eventually(t, 20*time.Second, "all listeners are full", func() bool { return survivor.openFiles() > 576 })
	t.Log("open files:", survivor.openFiles())

	value := strings.Repeat("x", 60<<10)
	for batch := range 20 { // more than two segments
		args := []any{"MSET"}
		for i := range 30 {
			args = append(args, fmt.Sprint(batch, ":", i), value)
		}
		eventually(t, 20*time.Second, "a large write", func() bool { return leader.r.Do(t.Context(), args...).Err() == nil })
	}
	for _, nd := range c.nodes {
		c.awaitCaughtUp(nd)
		if segments, _ := filepath.Glob(filepath.Join(nd.data, "raft.wal", "*.wal")); len(segments) < 3 {
			t.Errorf("%s has only the segments %v", nd.id, segments)
		}
	}
	survivor.r.backup() // also takes a snapshot
	leader.kill()
	c.awaitDecides(survivor)
	if left := survivor.r.mustThrottle("k", 9, 1, 3600, 1)[2]; left != 6 {
		t.Errorf("%d left after the failover, want 6", left)
	}
	for _, nd := range c.nodes {
		out := nd.out.String()
		if strings.Contains(out, "too many open files") {
			t.Errorf("%s ran out of files", nd.id)
		}
		if !strings.Contains(out, "open_files=1024 resp_clients=288 http_clients=144 grpc_clients=144") {
			t.Errorf("%s did not log its bounds", nd.id)
		}
	}
}

func TestFullProxyHasFilesToMoveItsClients(t *testing.T) {
	t.Parallel()
	const fits = 432
	c := startPatientCluster(t, 3)
	ports := reservePorts(t, 2)
	ready := "http://" + addr(ports[1]) + "/readyz"
	proxy := launchBinary(t, "sh", nil, c.dir, "proxy", "-c", `ulimit -n 1024 && exec "$@"`, "sh", tools.limitd, "proxy", "--timeout", "30s",
		"--addr", c.nodes[0].resp+","+c.nodes[1].resp+","+c.nodes[2].resp, "--listen", addr(ports[0]), "--http-listen", addr(ports[1]))
	awaitHTTP(t, ready, 200, "")
	conns := openIdle(t, addr(ports[0]), 1100, "")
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
		awaitHTTP(t, ready, 200, "")
	}
	allCount(":1\r")
	c.makeLeader(c.others(c.leader())[0])
	allCount(":2\r")
	c.leader().kill()
	allCount(":3\r")
	if !strings.Contains(proxy.out.String(), fmt.Sprint("open_files=1024 max_clients=", fits)) {
		t.Error("the proxy did not log its bound")
	}
}
