package resp

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/auth"
	"limitd/internal/proxy/link"
	"limitd/limiter"
)

// mixProxy plays limitd proxy in a mix.
type mixProxy struct {
	on     bool
	number uint64

	// The last check of each cluster that the leader has recorded.
	last [2]struct {
		request link.Request
		replies string
		at      time.Duration
	}
}

// requestOrSettle is a step of the application.
func (m *mix) requestOrSettle() {
	oneOf(m, m.request, m.request, m.retry, m.settle, m.bill, m.startJob, m.endJob, m.rotate, m.edge)()
}

// loseReplies makes the follower resend. No answer may change.
func (m *mix) loseReplies() {
	lost := oneOf[int32](m, 1, 2)
	for _, c := range m.clusters {
		c.LostReplies.Store(lost)
	}
	m.requestOrSettle()
	for _, c := range m.clusters {
		c.LostReplies.Store(0)
	}
}

// proxy sends a step's commands as a proxy does whose replies are lost. It first repeats an earlier batch,
// after whatever has happened since.
func (m *mix) proxy() {
	m.confirm()
	for cluster := range m.proxied.last {
		last := &m.proxied.last[cluster]
		if last.request.Number == 0 {
			continue
		}
		last.request.Flags = link.Again
		moved := &session{}
		moved.use(m.nodes[cluster][1].srv)
		reply := m.batch(moved, mixApp, last.request)
		switch {
		case m.down && reply.Outcome == link.InDoubt:
			m.seen["resent without a quorum"]++
		case m.down || string(reply.Replies) != last.replies:
			m.failf("%q was answered %q, and its resend %q (outcome %d)", last.request.Commands, last.replies, reply.Replies, reply.Outcome)
		case last.at/mixWindow != m.now/mixWindow:
			m.seen["resent in a later window"]++
		}
	}
	for _, s := range m.nodes[1] {
		s.receipts = limiter.Receipts{} // those of regional admissions cannot move, and no client of a proxy has any
	}
	m.proxied.on = true
	m.requestOrSettle()
	m.proxied.on = false
}

// pooled runs a batch of s on a link, in a group with another client's, and gives s the resulting receipts.
func (m *mix) pooled(s *session, u *User, q link.Request) (reply link.Reply) {
	// The other steps of a mix set their user without a login.
	account := *u
	account.Password = sha256.Sum256(nil)
	s.srv.svc.Users.Replace([]User{account})
	defer s.srv.svc.Users.Replace(nil)
	l := linkTo(s.srv)
	defer l.unlink()
	out, _ := l.feed(runBytes(
		link.Part{Request: q, Login: commandBytes("AUTH", u.Name, ""), Session: s.appendSession(nil)},
		link.Part{Request: link.Request{Commands: q.Commands}, ID: 1},
	))
	in, room := link.NewReader(strings.NewReader(out)), func(int) bool { return true }
	var stranger link.Reply
	if err := errors.Join(in.Reply(&reply, room), in.Reply(&stranger, room)); err != nil {
		m.failf("RL.RUN replied %q: %v", out, err)
	}
	if reply.Outcome == link.WouldWait {
		return reply
	}
	if err := s.restoreSession(reply.Session, nil); err != nil || !bytes.HasPrefix(stranger.Replies, []byte("-")) {
		m.failf("RL.RUN replied %q: %v", out, err)
	}
	return reply
}

// batch sends one copy. Of three batches, two have a copy in each version of the protocol.
func (m *mix) batch(s *session, u *User, q link.Request) (reply link.Reply) {
	s.become(u)
	if (q.Number+uint64(q.Flags&link.Again))%3 != 0 {
		if reply = m.pooled(s, u, q); reply.Outcome != link.WouldWait {
			return reply
		}
	}
	out, _ := s.feed(q.Append(nil))
	out = strings.TrimPrefix(out, link.Waiting)
	if err := link.NewReader(strings.NewReader(out)).Reply(&reply, func(int) bool { return true }); err != nil {
		m.failf("RL.BATCH replied %q: %v", out, err)
	}
	return reply
}

// sendBatch is send through the proxy. The first copy's reply is lost, and the resend goes to the other node.
func (m *mix) sendBatch(cluster, node int, u *User, command []string) string {
	m.proxied.number++
	q := link.Request{Number: m.proxied.number, Flags: link.Last, Left: time.Duration(m.proxied.number%2) * time.Minute, Commands: commandBytes(command...)}
	isCheck := u == mixApp && command[0] == "RL.CHECK" && !m.lowDisk.Load()
	if isCheck {
		q.Slot[0] = 1
	}
	first := q
	if !m.down && q.Number%5 != 0 {
		first.Flags = 0 // only then does the leader stage it with its group
	}
	reply := m.batch(m.nodes[cluster][node], u, first)
	if reply.Outcome == link.Decided && !m.lowDisk.Load() { // on_error would answer each copy anew
		first := reply.Replies
		q.Flags |= link.Again
		reply = m.batch(m.nodes[cluster][1-node], u, q)
		if !bytes.Equal(reply.Replies, first) {
			m.failf("%q was answered %q, and its resend %q", command, first, reply.Replies)
		}
		m.seen[map[bool]string{false: "resent by the proxy", true: "resent at full memory"}[m.full]]++
		if last := &m.proxied.last[cluster]; isCheck {
			last.request, last.replies, last.at = q, string(first), m.now
		}
	}
	_, value := redcon.ReadNextRESP(reply.Replies)
	return flatten(value, true)
}

// edgePolicy has only a rule that a non-voter can decide, which the random policies seldom do.
func edgePolicy(regional bool) string {
	text := "[policy.edge]\nrule = [{name = \"r\", by = \"user\", limits = \"fixed:20/1m\"}]\n"
	if regional {
		text += "regional = \"50%\"\n"
	}
	return text
}

// edge makes a check that the twin's follower may admit, unless it comes through the proxy.
func (m *mix) edge() {
	if m.lowDisk.Load() {
		return // a non-voter does not know of the leader's disk
	}
	admitted := func() uint64 { return m.clusters[1].Follower.Stats().Regional.Admitted }
	before := admitted()
	m.do(auth.Anyone, "RL.CHECK", "edge", "user=ann")
	m.confirm()
	if m.proxied.on && admitted() != before {
		m.failf("a check through the proxy was admitted regionally")
	}
}
