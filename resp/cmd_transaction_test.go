package resp

import (
	"bufio"
	"slices"
	"strings"
	"testing"

	"limitd/limiter"
)

// script is commands separated by semicolons, as a client sends them.
func script(text string) (b []byte) {
	for cmd := range strings.SplitSeq(text, ";") {
		b = append(b, commandBytes(strings.Fields(cmd)...)...)
	}
	return b
}

func TestTransactionsAsInRedis(t *testing.T) {
	var cases [][]byte
	for _, text := range []string{
		"MULTI;EXEC;EXEC;DISCARD", "MULTI;MULTI;PING;EXEC", "MULTI;PING;DISCARD;EXEC", "MULTI;PING;RESET;EXEC", "MULTI;QUIT;EXEC",
		"MULTI;nosuch;PING;EXEC;MULTI;PING;EXEC", "MULTI;TTL;DEL a;EXEC", "MULTI;EXEC x;EXEC", "MULTI;DISCARD x;EXEC", "nosuch;MULTI;EXEC",
		"TTL a;MULTI;ECHO x;DEL a;SELECT 99;FLUSHDB x;DBSIZE;TYPE a;EXEC;PING", "HELLO 3;MULTI;CLIENT GETNAME;TTL a;EXEC",
		"CLIENT REPLY OFF;MULTI;DEL a;PING;DBSIZE;EXEC;CLIENT REPLY ON", "SUBSCRIBE a;MULTI",
	} {
		cases = append(cases, script(text))
	}
	_, ours := listen(t, Config{}, newFakeLimiter())
	compare(t, redisServer(t), ours, cases, nil, len(cases))
}

func TestPipelinedTransactionsShareARound(t *testing.T) {
	s := newSession(t, Config{})
	s.limiter.status["bad"] = limiter.InDoubt
	out, _ := s.feed(script("CL.THROTTLE a 9 1 60;MULTI;CL.THROTTLE a 9 1 60;TTL bad;EXEC;MULTI;TTL a;DEL a;EXEC;PING"))
	const queued = "+OK\r\n+QUEUED\r\n+QUEUED\r\n"
	want := "*5\r\n:0\r\n:10\r\n:9\r\n:-1\r\n:60\r\n" + queued + "-" + limiter.InDoubt.Error() + "\r\n" + queued + "*2\r\n:60\r\n:1\r\n+PONG\r\n"
	if out != want || !slices.Equal(s.limiter.chunks(), []int{3}) {
		t.Errorf("batches %v\n got %q\nwant %q", s.limiter.chunks(), out, want)
	}
}

func TestTransactionBounds(t *testing.T) {
	long := "DEL " + strings.Repeat("k", 1000) + ";"
	for _, tc := range []struct {
		cfg         Config
		queue, want string
	}{
		{Config{}, strings.Repeat("DEL k;", maxQueued+1), "-ERR a transaction holds at most"},
		{Config{}, strings.Repeat(long, DefaultConfig().MaxRequestBytes/1000), "-ERR a transaction holds at most"},
		{Config{MaxBuffers: 5000}, strings.Repeat(long, 5), "-OOM"},
	} {
		s := newSession(t, tc.cfg)
		out, _ := s.feed(script("MULTI;" + tc.queue + "EXEC"))
		if !strings.Contains(out, tc.want) || !strings.Contains(out, "-EXECABORT") || len(s.limiter.chunks()) > 0 || s.srv.buffers.Used() != 0 {
			t.Errorf("want %s, got ...%q", tc.want, out[max(0, len(out)-200):])
		}
	}
	srv, addr := listen(t, Config{}, newFakeLimiter())
	c := dial(t, addr)
	c.Write(script("MULTI;DEL k"))
	expect(t, c, "+OK\r\n+QUEUED\r\n")
	c.Close()
	eventually(t, "a closed connection releases its queue", func() bool { return srv.buffers.Used() == 0 })
}

func TestResendPrefixOnlyIfNothingWasCharged(t *testing.T) {
	for _, status := range []limiter.Status{limiter.TryAgain, limiter.ClusterDown, limiter.Loading} {
		s := newSession(t, Config{MaxPipeline: 4})
		s.limiter.status["x"], s.limiter.status["doubt"] = status, limiter.InDoubt
		for text, resend := range map[string]bool{
			"DEL x":                                true,
			"TTL a;DEL x;CL.THROTTLE a 0 1 60 2":   true,
			"MULTI;DEL a;DEL x;EXEC":               true,
			"TTL x;CL.THROTTLE doubt 1 1 60":       false,
			"TTL x;CL.THROTTLE a 9 1 60":           false,
			"TTL x;DBSIZE;DEL a":                   false,
			"DEL a;DBSIZE;TTL x":                   false,
			"TTL x;MULTI;DEL a;EXEC":               false,
			"TTL x;PING;PING;PING;PING;PING;DEL a": false,
			"DEL a;PING;PING;PING;PING;PING;TTL x": false,
		} {
			out, _ := s.feed(script(text))
			if strings.Contains(out, "-"+status.Error()) != resend || strings.Contains(out, "-BUSY ") == resend {
				t.Errorf("%s: %q", text, out)
			}
		}
	}
}

func TestResendPrefixIsWithheldWhileThePipelineArrives(t *testing.T) {
	l := newFakeLimiter()
	l.status["x"], l.gate, l.entered = limiter.ClusterDown, make(chan struct{}), make(chan struct{}, 2)
	srv, addr := listen(t, Config{}, l)
	c := dial(t, addr)
	c.Write(script("TTL x"))
	<-l.entered
	c.Write(script("DEL a"))
	eventually(t, "the rest has arrived", srv.snapshot()[0].inputArrived)
	close(l.gate)
	if line, _ := bufio.NewReader(c).ReadString('\n'); !strings.HasPrefix(line, "-BUSY ") {
		t.Errorf("got %q", line)
	}
}
