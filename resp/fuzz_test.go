package resp

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"limitd/internal/service"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/wiretest"
	"limitd/internal/wire"
)

// What anybody may send: any bytes, in any pieces. The replies do not depend on the
// pieces, memory and work are bounded by what is sent and what is answered.

// request is what the parser makes of input, in lower case.
type request struct {
	cmds   [][]string
	broken bool // it ends with a protocol error
}

func requestOf(b wire.Bounds, input []byte) (r request) {
	p := wire.Parser{Bounds: b}
	p.Begin()
	for rest := bytes.Clone(input); ; {
		args, n, err := p.Next(rest, nil)
		if err != nil {
			r.broken = errors.As(err, new(wire.ProtocolError))
			return r
		}
		var cmd []string
		for _, arg := range args {
			cmd = append(cmd, strings.ToLower(string(arg)))
		}
		if rest = rest[n:]; cmd != nil {
			r.cmds = append(r.cmds, cmd)
		}
	}
}

// has says that a command begins with the words.
func (r *request) has(words ...string) bool { return r.count(words...) > 0 }

func (r *request) count(words ...string) (n int) {
	for _, cmd := range r.cmds {
		found := false
		for _, w := range words {
			found = found || strings.HasPrefix(cmd[0], w) || len(cmd) > 1 && strings.HasPrefix(cmd[1], w)
		}
		n += oneIf(found)
	}
	return n
}

// checkReplies feeds input and checks that every command got one well-formed reply,
// that the same input in pieces gets the same, and what both cost.
func checkReplies(t failer, s func() *session, input []byte, how uint8) {
	t.Helper()
	one := s()
	out, err := one.feed(bytes.Clone(input))
	r := requestOf(one.srv.pool.bounds, input)
	want := len(r.cmds) + oneIf(r.broken)
	types := resp2Types
	if r.has("hello") {
		types = resp3Types + " " // both: the version may have changed
	}
	n, rest := 0, []byte(out)
	for len(rest) > 0 {
		next, err := skipReply(rest, types)
		if err != nil && types == resp2Types {
			t.Fatalf("%q: reply %d: %v", input, n, err)
		} else if err != nil {
			return // a null of RESP2 in a session that spoke both
		}
		rest = next
		n++
	}
	ended := errors.Is(err, errQuit) || errors.Is(err, wire.ErrHTTP)
	// CLIENT REPLY takes replies away; SUBSCRIBE has one per channel, and CLIENT TRACKING adds messages.
	other := r.has("reply", "subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe", "tracking")
	if n != want && !ended && !other {
		t.Fatalf("%q: %d replies to %d commands: %q", input, n, want, out)
	}
	if most := len(r.cmds); sum(one.limiter.chunks()) > most {
		t.Fatalf("%q: %d calls for %d commands", input, sum(one.limiter.chunks()), most)
	}
	if r.has("info", "list", "histogram") || ended || strings.Contains(out, withoutResend("")) {
		return // tells times, or depends on where the pipeline ends
	}
	cut := s()
	var got strings.Builder
	for _, p := range wiretest.Pieces(input, how) {
		o, err := cut.feed(p)
		got.WriteString(o)
		if err != nil {
			break
		}
	}
	if got.String() != out {
		t.Fatalf("%q in pieces (%d): %q\nin one: %q", input, how, got.String(), out)
	}
}

// The bytes that may be allocated for a byte of input and of output, for a command, and
// for one that tells about the server. What a connection has at first is not counted.
const (
	perByte    = 128
	perCommand = 2 << 10
	perReport  = 64 << 10
	perSession = 256 << 10
)

// checkMemory feeds input in pieces and measures what is allocated meanwhile.
func checkMemory(t failer, s func() *session, input []byte, how uint8) {
	t.Helper()
	r := requestOf(s().srv.pool.bounds, input)
	list := wiretest.Pieces(bytes.Clone(input), how)
	least := uint64(1 << 62)
	var most uint64
	for range 3 { // others of the process allocate too, now and then
		one, written := s(), 0
		one.out = writerFunc(func(b []byte) (int, error) {
			written += len(b)
			return len(b), nil
		})
		one.rest = make([]byte, 0, len(input))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for _, p := range list {
			one.rest = append(one.rest, p...)
			if !one.take() {
				break
			}
		}
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
		most = uint64(perSession + perByte*(len(input)+written) + perCommand*len(r.cmds) + perReport*r.count("info", "command", "client", "config", "latency", "count", "docs", "list", "help", "scan", "rl."))
		if least <= most {
			return
		}
	}
	t.Fatalf("%q (%d): %d bytes were allocated for %d bytes and %d commands, at most %d may be", input, how, least, len(input), len(r.cmds), most)
}

// take answers what has come, without a copy; false: the connection ends.
func (s *session) take() bool {
	for more := true; more; {
		n, again, err := s.answer(s.rest)
		if err != nil {
			return false
		}
		if n > 0 {
			s.rest = s.rest[:copy(s.rest, s.rest[n:])]
		}
		more = again
	}
	return true
}

// smallSession makes sessions of one server with small bounds, each with state of its own.
func smallSession(tb testing.TB) func() *session {
	srv := newSession(tb, Config{MaxPipeline: 8, OutputBuffer: 4096}).srv
	return func() *session {
		s := &session{limiter: newFakeLimiter(), admin: newFakeAdmin()}
		srv.svc = service.New(service.Config{MaxKey: srv.cfg.MaxKey}, s.limiter, s.admin)
		s.use(srv)
		return s
	}
}

// addSessions adds some requests of the golden sessions: all of them are tried by
// TestEveryCommandGetsOneReply, and here they take time from new ones.
func addSessions(f *testing.F) {
	for i, in := range sessionInputs(f) {
		if i%6 == 0 {
			f.Add(in, uint8(7))
		}
	}
}

func FuzzCommands(f *testing.F) {
	addSessions(f)
	wiretest.AddKillers(f)
	small := smallSession(f)
	f.Fuzz(func(t *testing.T, input []byte, how uint8) {
		checkReplies(t, small, input, how)
		checkMemory(t, small, input, how)
	})
}

// What is too large for a fuzz target to play with.
func TestLargeKillers(t *testing.T) {
	testenv.Large(t)
	s := func() *session { return newSession(t, Config{}) }
	for _, in := range []string{
		strings.Repeat("a", 70000), strings.Repeat("\n", 100000), strings.Repeat("A\n", 5000), strings.Repeat("*1\r\n", 20000),
		"ECHO " + strings.Repeat("'\"'", 20000) + "\r\n", "*1024\r\n" + strings.Repeat("$0\r\n\r\n", 1024), "SUBSCRIBE " + strings.Repeat("a ", 1000) + "\r\n",
	} {
		for _, how := range []uint8{0, 100, 200} {
			checkReplies(t, s, []byte(in), how)
			checkMemory(t, s, []byte(in), how)
		}
	}
}

// A request of 80,000 tiny arguments, which the bounds allow here, costs what it is long,
// however it comes.
func TestManyArgumentsAreCheap(t *testing.T) {
	input := append(header(nil, '*', 80001), "$6\r\nEXISTS\r\n"...)
	input = append(input, bytes.Repeat([]byte("$1\r\na\r\n"), 80000)...)
	s := func() *session { return newSession(t, Config{MaxArgs: 100000}) }
	for _, how := range []uint8{0, 200} {
		checkMemory(t, s, input, how)
	}
}

// pair is a connection that a server serves, and its client's end.
func pair(t testing.TB, s *Server) (client net.Conn, over chan struct{}) {
	t.Helper()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	ends := make([]net.Conn, 2)
	for i, fd := range fds {
		f := os.NewFile(uintptr(fd), "pair")
		ends[i], err = net.FileConn(f)
		f.Close()
		if err != nil {
			t.Fatal(err)
		}
	}
	s.admit(ends[0], Standalone)
	over = make(chan struct{})
	go func() {
		s.wg.Wait()
		close(over)
	}()
	return ends[1], over
}

// A connection answers what a session does, whatever its reads yield, and leaves
// nothing behind.
func FuzzConnection(f *testing.F) {
	addSessions(f)
	wiretest.AddKillers(f)
	f.Fuzz(func(t *testing.T, input []byte, how uint8) {
		whole := newSession(t, Config{})
		want, end := whole.feed(bytes.Clone(input))
		r := requestOf(whole.srv.pool.bounds, input)
		if errors.Is(end, wire.ErrHTTP) {
			return // what was not written is dropped
		}
		s := NewServer(Config{Logger: quiet()}, newFakeLimiter(), newFakeAdmin())
		c, over := pair(t, s)
		defer c.Close()
		c.SetDeadline(time.Now().Add(10 * time.Second))
		list := wiretest.Pieces(input, how)
		go func() {
			sent := uint64(0)
			for i, p := range list {
				if i == 200 {
					p = bytes.Join(list[i:], nil)
				}
				c.Write(p) // fails once the server has had enough
				sent += uint64(len(p))
				if i == 200 {
					break
				}
				for range 100 { // for the server to read it before the next
					if s.svc.Metrics.BytesIn.Load() >= sent {
						break
					}
					runtime.Gosched()
				}
			}
			c.(*net.UnixConn).CloseWrite()
		}()
		got, err := io.ReadAll(c)
		if ne, ok := err.(net.Error); ok && ne.Timeout() {
			t.Fatalf("%q (%d): it does not end", input, how)
		}
		if string(got) != want && !r.has("info", "list", "histogram", "kill") && !strings.Contains(want, withoutResend("")) {
			t.Fatalf("%q (%d): %q\na session: %q", input, how, got, want)
		}
		select {
		case <-over:
		case <-time.After(10 * time.Second):
			t.Fatalf("%q (%d): the connection is not gone", input, how)
		}
		eventually(t, "nothing is left behind", func() bool {
			return s.buffers.Used() == 0 && s.connected() == 0 && len(s.permits) == 0
		})
	})
}

type failer interface {
	Helper()
	Fatalf(string, ...any)
}
