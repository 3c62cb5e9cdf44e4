package proxy

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/resp"
)

func TestBadInputIsRefusedAsANodeRefusesIt(t *testing.T) {
	simulate(t, func(cfg *Config, node *resp.Config) { withUsers(cfg, node); node.MaxArgs = 100 }, func(t *testing.T, r *rig) {
		for _, input := range []string{
			"*1\r\n+PING\r\n", "*x\r\n", "*1\r\n$-1\r\n", "*1\r\n$4\r\nPINGxx", "ECHO \"open\r\n", "GET / HTTP/1.1\r\n", strings.Repeat("x", 70_000),
			"\r\n*0\r\nECHO \"a\\x41 b\"\r\nQUIT\r\nPING\r\n", "*101\r\n" + strings.Repeat("$1\r\nx\r\n", 101),
			string(encode("ECHO " + strings.Repeat("x", 70_000))), string(encode("RESET", "ECHO "+strings.Repeat("x", 20_000))),
		} {
			var replies [2][]string
			for i, addr := range []string{r.nodes[0].direct, r.addr} {
				c := r.dial(addr)
				c.do("AUTH secret", "+OK")
				c.Write([]byte(input))
				replies[i] = converse(c, nil, nil)
			}
			if !slices.Equal(replies[0], replies[1]) {
				t.Errorf("%.40q: a node replies %q, and the proxy %q", input, replies[0], replies[1])
			}
		}
	})
}

func TestProxyCommandsDoNotNest(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		for _, command := range []string{"RL.PROBE", "RL.BATCH 0123456789abcdef 1 0 0 PING\r\n", "RL.RESUME a b", "RL.RUN a b 0", "RL.LINK 2 0123456789abcdef x y"} {
			c.do(command, "-ERR this command is for limitd proxy")
		}
	})
}

// A proxy and a node have the same default port.
func TestLeaveDoesNotRemoveWhicheverNodeAnswers(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.dial(r.addr).do("RL.CLUSTER LEAVE", "-ERR this address is that of limitd proxy")
	})
}

func TestClientsAreBoundedAndShareSlots(t *testing.T) {
	simulate(t, func(cfg *Config, _ *resp.Config) { cfg.MaxClients = 1 }, func(t *testing.T, r *rig) {
		for range 3 {
			c := r.dial(r.addr)
			c.do("INCR k", ":")
			r.dial(r.addr).expect("-ERR max number of clients reached", "EOF")
			c.Close()
			r.eventually("the session has ended", func() bool { return r.proxy.seats.taken() == 0 })
		}
		r.dial(r.nodes[0].direct).do("GET k", "3")
		if records := r.FSM.Table().Len(255); records != 1 {
			t.Errorf("the leader has %d records of slots", records)
		}
	})
}

func TestBuffersAreBounded(t *testing.T) {
	simulate(t, func(cfg *Config, _ *resp.Config) { cfg.MaxRequestBytes, cfg.MaxBuffers = 1<<20, 1<<20 }, func(t *testing.T, r *rig) {
		tooLarge := r.dial(r.addr)
		tooLarge.Write([]byte("*2\r\n$4\r\nECHO\r\n$2000000\r\n"))
		tooLarge.expect("-ERR Protocol error", "EOF")

		half := []byte("*2\r\n$4\r\nECHO\r\n$1000000\r\n" + strings.Repeat("x", 600_000))
		first, second := r.dial(r.addr), r.dial(r.addr)
		first.Write(half)
		r.eventually("it holds memory", func() bool { return r.proxy.buffers.Used() > 600_000 })
		go second.Write(half)
		second.expect("-ERR the buffers of all connections")
		r.dial(r.addr).do("PING", "+PONG")
		first.Close()
		r.eventually("the memory is returned", func() bool { return r.proxy.buffers.Used() == 0 })
	})
}

// Many clients write a whole pipeline before they read its first reply.
func TestLongPipelineDoesNotDeadlock(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		c := r.dial(r.addr)
		value := strings.Repeat("x", 1000)
		c.Write(bytes.Repeat(encode("ECHO "+value), 7000))
		for range 7000 {
			c.expect(value)
		}
	})
}

// FuzzInput checks that the commands found do not depend on how the bytes arrive.
func FuzzInput(f *testing.F) {
	f.Add([]byte("PING\r\n\r\n*0\r\nECHO 'a b'\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n*1\r\n$4"), uint8(3))
	f.Fuzz(func(t *testing.T, b []byte, step uint8) {
		read := func(step int) (commands []byte, refused bool) {
			in := newInput(1 << 16)
			for rest := b; len(rest) > 0 && in.err == nil; {
				n := copy(in.room(), rest[:min(step, len(rest))])
				in.add(n)
				rest = rest[n:]
				for len(in.sizes) > 0 {
					commands = append(commands, in.batch()...)
					in.drop(len(in.batch()))
				}
			}
			return commands, in.err != nil
		}
		whole, refused := read(len(b))
		pieces, refusedInPieces := read(1 + int(step))
		if !bytes.Equal(whole, pieces) || refused != refusedInPieces {
			t.Errorf("at once %q (%v), in pieces %q (%v)", whole, refused, pieces, refusedInPieces)
		}
	})
}

func TestUnfinishedLargeCommandLosesItsMemory(t *testing.T) {
	simulate(t, nil, func(t *testing.T, r *rig) {
		r.dial(r.addr).Write([]byte("*2\r\n$4\r\nECHO\r\n$1000000\r\n" + strings.Repeat("x", 600_000)))
		time.Sleep(61 * time.Second)
		wantBetween(t, "bytes of buffers", r.proxy.buffers.Used(), 0, 0)
	})
}
