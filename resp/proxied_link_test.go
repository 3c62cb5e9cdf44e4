package resp

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/proxy/link"
)

// linkTo returns a link of a proxy to a server.
func linkTo(srv *Server) *session {
	s := &session{}
	s.use(srv)
	s.feed(link.AppendLink(nil, link.Proxy{ID: [16]byte{1}}, nil))
	return s
}

func runBytes(parts ...link.Part) []byte {
	var run link.Run
	for _, part := range parts {
		run.Add(&part)
	}
	return run.Append(nil)
}

func (s *session) runPart(t *testing.T, part link.Part, command ...string) link.Reply {
	t.Helper()
	if command != nil {
		part.Commands = commandBytes(command...)
	}
	out, _ := s.feed(runBytes(part))
	return readBatchReply(t, strings.TrimPrefix(out, link.Waiting))
}

func appWithPassword(password string) []User {
	return []User{{Name: "app", Password: sha256.Sum256([]byte(password)), May: MayLimit}}
}

var appPart = link.Part{ID: link.NewSessionID(1, 3), Token: [16]byte{7}, Login: commandBytes("AUTH", "app", "old")}

func TestOnlyTheTokenOutlivesAPassword(t *testing.T) {
	srv := newSession(t, Config{Users: appWithPassword("old")}).srv
	linkTo(srv).runPart(t, appPart, "PING")
	srv.svc.Users.Replace(appWithPassword("new"))
	thief := appPart
	thief.Token[0]++
	if got := linkTo(srv).runPart(t, thief, "PING"); got.Outcome != link.Refused {
		t.Errorf("with another token: %q", got.Replies)
	}
	if got := linkTo(srv).runPart(t, appPart, "PING"); string(got.Replies) != "+PONG\r\n" {
		t.Errorf("with its token: %q", got.Replies)
	}
}

func TestLinkKeepsNoLoginOfAnAttachedSession(t *testing.T) {
	s := linkTo(newSession(t, Config{Users: appWithPassword("old")}).srv)
	attached := appPart
	attached.Mode = link.Attach
	for _, next := range []link.Part{{Mode: link.Attach}, {Request: link.Request{Commands: commandBytes("PING")}}} {
		s.runPart(t, attached)
		if got := s.do("PING"); got != "+PONG\r\n" {
			t.Errorf("while attached: %q", got)
		}
		s.runPart(t, next)
		if got := s.do("PING"); !strings.HasPrefix(got, "-NOAUTH") {
			t.Errorf("after a part in mode %d: %q", next.Mode, got)
		}
	}
}

func TestSharedLinkSlowsOnlyGuesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := linkTo(newSession(t, Config{Users: appWithPassword("old")}).srv)
		try := func(password string, outcome link.Outcome, prefix string) {
			t.Helper()
			if got := s.runPart(t, link.Part{}, "AUTH", "app", password); got.Outcome != outcome || !strings.HasPrefix(string(got.Replies), prefix) {
				t.Errorf("%s: outcome %d, %q", password, got.Outcome, got.Replies)
			}
		}
		for i := range 10 * quickGuesses {
			try(strings.Repeat("x", i%quickGuesses), link.Answered, "-WRONGPASS")
		}
		try("old", link.WouldWait, "-")
		if got := s.runPart(t, appPart, "PING"); got.Outcome != link.WouldWait {
			t.Errorf("a guess in a part's login: %q", got.Replies)
		}
		time.Sleep(time.Second)
		try("old", link.Answered, "+OK")
		try("y", link.Answered, "-WRONGPASS")
		try("z", link.WouldWait, "-")
		try("old", link.Answered, "+OK")
	})
}

func TestGuestsAreBoundedAndForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := newSession(t, Config{Users: appWithPassword("old")}).srv
		s := linkTo(srv)
		want := func(after time.Duration, guests int64, when string) {
			t.Helper()
			time.Sleep(after)
			synctest.Wait()
			if got := srv.proxies.guests.Load(); got != guests {
				t.Errorf("%s: %d guests, want %d", when, got, guests)
			}
		}
		emptyRoster := link.AppendLink(nil, link.Proxy{ID: [16]byte{1}}, link.NewRoster(0))
		s.runPart(t, link.Part{}, "PING")
		want(0, 0, "without a login")
		s.runPart(t, appPart, "PING")
		s.feed(emptyRoster)
		want(rosterGrace, 1, "after a roster that may be older")
		s.feed(emptyRoster)
		want(0, 0, "after a later one")

		s.runPart(t, appPart, "PING")
		s.unlink()
		want(proxyGrace/2, 1, "soon after the proxy has gone")
		want(proxyGrace/2, 0, "later")

		srv.proxies.guests.Store(maxGuests)
		if got := linkTo(srv).runPart(t, appPart, "PING"); string(got.Replies) != errGuests.Error() {
			t.Errorf("at the bound: %q", got.Replies)
		}
	})
}

// Proxies and nodes are upgraded separately, so these bytes must stay the same.
func TestPartFormat(t *testing.T) {
	part := link.Part{
		Request: link.Request{Slot: [16]byte{9}, Number: 5, Flags: link.Last, Waited: 6 * time.Millisecond, Commands: []byte("PING\r\n")},
		Mode:    link.MayWait, ID: link.NewSessionID(1, 3), Token: [16]byte{7}, Port: 4, Login: []byte("l"), Session: []byte("s"), Queue: []byte("q"),
	}
	zeros := strings.Repeat("00", 15)
	head := fromHex("01" + "838008" + "0405020606" + "1007" + zeros + "1009" + zeros + "016c01730171")
	run := link.Run{Left: 2 * time.Second}
	run.Add(&part)
	if got := run.Append(nil); string(got) != string(commandBytes("RL.RUN", head, "PING\r\n", "2000")) {
		t.Errorf("encoded as %s", hex.EncodeToString(got))
	}
}

// FuzzRun checks that no request makes a call without the password, or ends a link that others share.
func FuzzRun(f *testing.F) {
	zeros := "10" + strings.Repeat("00", 16)
	head := fromHex("00010001000010" + zeros + zeros + "000000")
	f.Add([]byte(head+head), []byte("RL.TAKE k 1/1s\r\nQUIT\r\nPING\r\n*1\r\n"))
	f.Add([]byte(head[:20]), []byte{})
	f.Fuzz(func(t *testing.T, heads, commands []byte) {
		node := newSession(t, Config{Users: appWithPassword("not in the corpus")})
		s := linkTo(node.srv)
		got := s.do("RL.RUN", string(heads[:min(len(heads), link.MaxBatch)]), string(commands[:min(len(commands), link.MaxBatch)]), "400")
		if got == "" || s.quit != nil || s.user() != nil || len(node.limiter.chunks()) > 0 {
			t.Errorf("replied %q, with the error %v", got, s.quit)
		}
	})
}

// A healthy call must get nearly all of the time, also with the shortest --timeout.
func TestTimeThatABatchLeavesToTheNode(t *testing.T) {
	const ms = time.Millisecond
	for want, q := range map[time.Duration]link.Request{
		0: {}, 225 * ms: {Left: 250 * ms}, 5 * ms: {Left: 10 * ms}, 200 * ms: {Left: 400 * ms, Flags: link.Last},
	} {
		if got := q.Timeout(); got != want {
			t.Errorf("%+v: %v, want %v", q, got, want)
		}
	}
}
