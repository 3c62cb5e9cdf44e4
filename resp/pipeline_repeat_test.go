package resp

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"limitd/internal/testutil/testenv"
)

// A session that remembers its latest call answers as one that parses each command.
func TestRepeatedCallsMeanTheSame(t *testing.T) {
	ends := [][]string{
		{"CL.THROTTLE", "", "15", "16", "86400"}, {"CL.THROTTLE", "", "15", "16", "86400", "1"}, {"cl.throttle", "", "15", "16", "86400"},
		{"CL.THROTTLE", "", "1", "1", "60", "0"}, {"CL.THROTTLE", "", "1", "1", "60", "-1"}, {"CL.THROTTLE", "", "1", "1", "60", "x"}, {"CL.THROTTLE", "", "1", "1"},
		{"RL.TAKE", "", "3/1m"}, {"RL.TAKE", "", "3/1m", "PEEK"}, {"RL.TAKE", "", "3/1m", "COST", "2"}, {"RL.TAKE", "", "3/1m", "ID", "a"}, {"RL.TAKE", "", "3/1m", "TRACE"},
		{"RL.PEEK", "", "3/1m"}, {"RL.REFUND", "", "3/1m", "1"}, {"RL.TAKE", "", "sliding:3/1m"}, {"RL.TAKE", "", "3/"},
		{"DEL", ""}, {"TTL", ""}, {"EXISTS", "", "k"}, {"RL.TAKEALL", "1", "", "3/1m"},
		{"SELECT", "1"}, {"SELECT", "0"}, {"CLIENT", "REPLY", "SKIP"}, {"CLIENT", "REPLY", "OFF"}, {"CLIENT", "REPLY", "ON"},
		{"HELLO", "3"}, {"HELLO", "2"}, {"CLIENT", "TRACKING", "ON"}, {"CLIENT", "TRACKING", "OFF"}, {"SUBSCRIBE", "c"}, {"RESET"},
	}
	keys := []string{"k", "k", "key:000000000001", "", "$1", "\r\n$1\r\n1", strings.Repeat("k", 10), strings.Repeat("k", 99), strings.Repeat("k", 100), strings.Repeat("k", 200)}
	repeated, seeds := 0, testenv.Size(150, 3000)
	for seed := range uint64(seeds) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		quick, slow := newSession(t, Config{MaxKey: 150}), newSession(t, Config{MaxKey: 150})
		var sent []string
		args := ends[0]
		var input []byte
		for range 12 {
			if rnd.IntN(3) == 0 {
				args = ends[rnd.IntN(len(ends))]
			}
			with := slices.Clone(args)
			for i, a := range with {
				if a == "" {
					with[i] = keys[rnd.IntN(len(keys))]
				}
			}
			one := commandBytes(with...)
			if rnd.IntN(40) == 0 {
				one[rnd.IntN(len(one))] ^= 1
			}
			sent = append(sent, fmt.Sprintf("%q", one))
			input = append(input, one...)
		}
		got, gotErr := quick.feed(slices.Clone(input))
		var want string
		var wantErr error
		for rest := input; len(rest) > 0 && wantErr == nil; { // a byte at a time: nothing is ever whole at first
			slow.s.repeat = repeat{}
			var out string
			out, wantErr = slow.feed(slices.Clone(rest[:1]))
			want, rest = want+out, rest[1:]
		}
		if got != want || fmt.Sprint(gotErr) != fmt.Sprint(wantErr) {
			t.Fatalf("seed %d: %s\nanswered %q, %v\nand parsed   %q, %v", seed, strings.Join(sent, "\n"), got, gotErr, want, wantErr)
		}
		for i := range quick.srv.table.all {
			a, b := quick.srv.table.all[i].cost, slow.srv.table.all[i].cost
			_, calls := a.Spread()
			if _, parsed := b.Spread(); calls != parsed || a.Errors.Load() != b.Errors.Load() {
				t.Fatalf("seed %d: %s: %d calls are counted, and %d when they are parsed", seed, quick.srv.table.all[i].name, calls, parsed)
			}
		}
		if quick.s.repeat.cmd != nil {
			repeated++
		}
	}
	if repeated < seeds/3 {
		t.Errorf("only %d of the sessions remembered a call", repeated)
	}
}

// What a restricted user may not do he may not do by repeating another's call: scratches
// are shared by all connections.
func TestARepeatedCallNeedsTheRight(t *testing.T) {
	free := newSession(t, Config{})
	call := commandBytes("CL.THROTTLE", "secret", "15", "16", "86400")
	if out, err := free.feed(slices.Concat(call, call)); err != nil || free.s.repeat.cmd == nil {
		t.Fatalf("%q, %v: nothing is remembered", out, err)
	}
	free.unrestricted = false
	if n := free.execRepeat(call); n != 0 {
		t.Errorf("a restricted session took %d bytes without a look at its rights", n)
	}
}

// A command that ends the session is answered by none, so the call before it is still the
// newest one when it is looked at.
func TestWhatEndsASessionIsNotRemembered(t *testing.T) {
	c := newSession(t, Config{})
	input := append(commandBytes("CL.THROTTLE", "k", "15", "16", "86400"), commandBytes("POST", "", "HTTP/1.1")...)
	if _, err := c.feed(input); err == nil {
		t.Error("a session with HTTP goes on")
	}
}
