//go:build e2e && slow

package frontend

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/launch"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/timing"
)

var hostileFor = flag.Duration("hostile", 5*time.Second, "run TestHostileClients for `DURATION`")

const (
	idleClients = 10_000
	slowClients = 1_000 // they send a command byte by byte, or half of one and no more
	deafClients = 20    // they ask and never read
)

// TestHostileClients: 10,000 connections that do nothing, 1,000 that take for ever to
// send a command and some that never read cost bounded memory, and a client that works
// beside them gets its answers. At most 2% of them take over 20 ms, and none over half a second.
func TestHostileClients(t *testing.T) {
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		t.Fatal(err)
	}
	if need := uint64(idleClients + slowClients + deafClients + 1400); files.Cur < need { // with the node's reserve
		testenv.Missing(t, "this test opens %d files, and may open %d: raise it (ulimit -n %d)", need, files.Cur, need+1000)
	}
	c := framework.StartPatientCluster(t, 3)
	nd := c.Leader()
	for kind, beside := range besideTheCrowd(t, nd, *hostileFor) {
		t.Logf("p98 of a call that is %s: %v", kind, timing.Percentile(beside, 98))
		for _, bound := range []timing.Bound{{Percent: 2, Over: 20 * time.Millisecond}, {Over: 500 * time.Millisecond}} {
			timing.Machine().CheckLatency(t, "calls that are "+kind, bound, beside...)
		}
	}
}

// besideTheCrowd is latencies beside all of them, who cost less memory than they might.
func besideTheCrowd(t *testing.T, nd *framework.Node, d time.Duration) map[string][]timing.Span {
	t.Helper()
	before := rssAnon(t, nd.PID())
	idle, closeIdle := crowd(t, nd.Addr, idleClients)
	defer closeIdle()
	with := rssAnon(t, nd.PID())
	each := (with - before) / idleClients
	if each > 8<<10 {
		t.Errorf("an idle connection costs %d bytes", each)
	}
	slow, closeSlow := crowd(t, nd.Addr, slowClients)
	defer closeSlow()
	ctx, stop := context.WithCancel(context.Background())
	var hostile sync.WaitGroup
	hostile.Go(func() { drip(ctx, slow) })
	var deaf sync.WaitGroup
	for range deafClients {
		deaf.Go(func() {
			if conn := askAndNeverRead(t, nd.Addr); conn != nil {
				context.AfterFunc(ctx, func() { conn.Close() })
			}
		})
	}
	deaf.Wait()
	beside := latencies(t, nd.Client, d)
	cost := rssAnon(t, nd.PID()) - with
	stop()
	hostile.Wait()
	t.Logf("%d idle clients cost %d bytes each, %d slow and %d deaf ones %d MB", idleClients, each, slowClients, deafClients, cost>>20)
	if cost > 512<<20 { // resp.max_buffers, and what the collector lets lie
		t.Errorf("%d slow and %d deaf clients cost %d MB", slowClients, deafClients, cost>>20)
	}
	for i := 0; i < len(idle); i += 100 {
		ping(t, idle[i])
	}
	return beside
}

// crowd is n connections that have been answered once, from many source addresses, so
// that ports do not run out.
func crowd(t testing.TB, address string, n int) (conns []net.Conn, closeAll func()) {
	t.Helper()
	conns = make([]net.Conn, n)
	for i := range conns {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+i%200))}}
		conn, err := d.Dial("tcp", address)
		if err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
		conns[i] = conn
		ping(t, conn)
	}
	return conns, func() {
		for _, conn := range conns {
			conn.Close()
		}
	}
}

func ping(t testing.TB, conn net.Conn) {
	t.Helper()
	conn.SetDeadline(time.Now().Add(10 * time.Second))
	fmt.Fprint(conn, "PING\r\n")
	var got [len("+PONG\r\n")]byte
	if _, err := io.ReadFull(conn, got[:]); string(got[:]) != "+PONG\r\n" {
		t.Fatalf("%q, %v", got, err)
	}
	conn.SetDeadline(time.Time{})
}

// latencies are the calls of a client that gets a denial and an admission in turn. It pauses between
// them, or else many quick calls would hide the slow ones.
func latencies(t testing.TB, r framework.Client, d time.Duration) map[string][]timing.Span {
	t.Helper()
	kinds := map[string][]any{
		"denied":  {"CL.THROTTLE", "denied", 0, 1, 86400},
		"allowed": {"CL.THROTTLE", "allowed", 1_000_000, 1_000_000, 1},
	}
	r.MustThrottle("denied", 0, 1, 86400, 1)
	took := map[string][]timing.Span{}
	for began := time.Now(); time.Since(began) < d; time.Sleep(10 * time.Millisecond) {
		for kind, call := range kinds {
			at := time.Now()
			v, err := r.Do(context.Background(), call...).Int64Slice()
			took[kind] = append(took[kind], timing.Since(at))
			if err != nil || v[0] == 1 != (kind == "denied") {
				t.Fatalf("%v: %v, %v", call, v, err)
			}
		}
	}
	return took
}

// drip sends byte after byte of commands on each connection, a second apart, and on
// each fifth a large half of one and nothing more.
func drip(ctx context.Context, conns []net.Conn) {
	command := []byte("*2\r\n$4\r\nECHO\r\n$60000\r\n")
	large := append(bytes.Clone(command), make([]byte, 30_000)...)
	for i, conn := range conns {
		if i%5 == 0 {
			conn.Write(large)
		}
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for at := 0; ; at++ {
		for i, conn := range conns {
			if i%5 != 0 {
				conn.Write(append(command, 'x')[min(at, len(command)):][:1])
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// askAndNeverRead asks for long answers until the node takes no more, and stays.
func askAndNeverRead(t testing.TB, address string) net.Conn {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Error(err)
		return nil
	}
	for ask := bytes.Repeat([]byte("COMMAND DOCS\r\n"), 100); err == nil; {
		conn.SetWriteDeadline(time.Now().Add(300 * time.Millisecond))
		_, err = conn.Write(ask)
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a client that never reads is not left waiting: %v", err)
	}
	return conn
}

// rssAnon is the anonymous memory of a process, in bytes.
func rssAnon(t testing.TB, pid int) int64 {
	t.Helper()
	used, err := launch.Memory(pid, "RssAnon")
	testenv.Must(t, err)
	return used
}
