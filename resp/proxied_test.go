package resp

import (
	"encoding/hex"
	"strings"
	"testing"

	"limitd/internal/proxy/link"
	"limitd/internal/testutil/testnode"
)

// The tests of package proxy run whole sessions through RL.BATCH. These are about its arguments and formats.

func readBatchReply(t *testing.T, out string) (reply link.Reply) {
	t.Helper()
	if err := link.NewReader(strings.NewReader(out)).Reply(&reply, func(int) bool { return true }); err != nil {
		t.Fatalf("%q: %v", out, err)
	}
	return reply
}

const testSlot = "0123456789abcdef"

func TestBatchRefusesBadArguments(t *testing.T) {
	s := newSession(t, Config{})
	for _, args := range [][]string{
		{"short", "1", "0", "0", "PING\r\n"}, {testSlot, "-1", "0", "0", "PING\r\n"}, {testSlot, "x", "0", "0", "PING\r\n"},
		{testSlot, "1", "32", "0", "PING\r\n"}, {testSlot, "1", "0", "-1", "PING\r\n"}, {testSlot, "1", "0", "0", ""},
	} {
		if got := s.do(append([]string{"RL.BATCH"}, args...)...); !strings.HasPrefix(got, "-ERR RL.BATCH takes a slot") {
			t.Errorf("%q: %q", args, got)
		}
	}
	reply := readBatchReply(t, s.do("RL.BATCH", testSlot, "1", "0", "0", "PING\r\n*1\r\n$4\r\nPI"))
	if want := "+PONG\r\n-ERR Protocol error: RL.BATCH takes only whole commands\r\n"; reply.Outcome != link.Closing || string(reply.Replies) != want {
		t.Errorf("part of a command: %d, %q", reply.Outcome, reply.Replies)
	}
}

// Without a number, no record would keep the next node from charging the denial again.
func TestStoppingNodeMovesOnlyAnUnchargedWait(t *testing.T) {
	for charge, want := range map[string]link.Outcome{"": link.Undecided, `, charge = "always"`: link.Decided} {
		s := &session{}
		s.use(NewServer(Config{Logger: quiet()}, testnode.New(t, nil).Leader, newFakeAdmin()))
		s.become(scriptUsers["deploy"])
		if got := s.do("RL.POLICY", "SET", `policy.p.rule = [{name = "r", by = "user", limits = "1/1d"`+charge+`}]`); got != ":1\r\n" {
			t.Fatal(got)
		}
		s.start()
		s.do("RL.CHECK", "p", "user=ann")
		s.srv.draining.Store(true)
		out := s.do("RL.BATCH", testSlot, "0", "0", "0", string(commandBytes("RL.CHECK", "p", "user=ann", "WAIT", "1ms")))
		if got := readBatchReply(t, strings.TrimPrefix(out, link.Waiting)).Outcome; got != want {
			t.Errorf("rule with %q: outcome %d, want %d", charge, got, want)
		}
	}
}

// During a rolling upgrade, a session moves between releases. So these bytes must stay readable.
const (
	goldenSession = "010302a4010003617070016c00010161" + "0102016b02667000"
	goldenQueue   = "000204494e4352016b"
)

func fromHex(text string) string {
	b, _ := hex.DecodeString(text)
	return string(b)
}

func TestSessionFormat(t *testing.T) {
	s := newSession(t, Config{})
	if got := s.do("RL.RESUME", fromHex(goldenSession), fromHex(goldenQueue)); got != "+OK\r\n" {
		t.Fatal(got)
	}
	if line := s.line(s.since); !strings.Contains(line, "name=app") || !strings.Contains(line, "flags=xt db=2 sub=0 psub=0 ssub=0 multi=1") ||
		!strings.Contains(line, "lib-name=l lib-ver= resp=3") || len(s.watching.keys) != 1 {
		t.Errorf("restored as %s", line)
	}
	s.tx.described = 0
	var reply link.Reply
	s.describeSession(&reply)
	if session, queue := hex.EncodeToString(reply.Session), hex.EncodeToString(reply.Queue); session != goldenSession || queue != goldenQueue {
		t.Errorf("described as %s, %s", session, queue)
	}
}

func TestResumedQueueNeedsPermissions(t *testing.T) {
	s := newSession(t, Config{})
	s.become(&User{Name: "app", May: MayLimit})
	if got := s.do("RL.RESUME", fromHex(goldenSession), fromHex(goldenQueue)); !strings.Contains(got, errQueue.Error()) || s.quit == nil {
		t.Errorf("got %q", got)
	}
}

// FuzzResume checks that no session makes a call or leaves the connection in a state that it cannot describe.
func FuzzResume(f *testing.F) {
	f.Add([]byte(fromHex(goldenSession)), []byte(fromHex(goldenQueue)))
	f.Add([]byte(fromHex(goldenSession)), []byte("\x00\x01\x04EXEC"))
	f.Add([]byte("\x02"), []byte{})
	f.Fuzz(func(t *testing.T, session, queue []byte) {
		s := newSession(t, Config{})
		got := s.do("RL.RESUME", string(session), string(queue))
		if len(s.limiter.chunks()) > 0 || (got != "+OK\r\n" && (s.quit == nil || got[0] != '-')) {
			t.Fatalf("replied %q after %d batches", got, len(s.limiter.chunks()))
		}
		if s.quit != nil {
			return
		}
		described := s.appendSession(nil)
		if got := newSession(t, Config{}).do("RL.RESUME", string(described), ""); got != "+OK\r\n" {
			t.Errorf("its own description %x is refused: %q", described, got)
		}
	})
}
