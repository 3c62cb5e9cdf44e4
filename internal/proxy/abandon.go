package proxy

// A client whose timeout is shorter than a failover hangs up, and may send its call again on a new connection.
// Nothing links the two batches, so both would be charged. The proxy therefore abandons the first: it sends no
// further copy. One that is under way may still take effect, but a node does not keep it for the next leader;
// see limiter.Attempt.

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"limitd/internal/base/socket"
	"limitd/internal/store/data"
)

var errAbandoned = errors.New("the client has hung up before its answer")

// presence is what is known of the client of a late batch. Its times count from the start of the batch, and 0 is never.
type presence struct {
	since            time.Time
	lastOpen, closed atomic.Int64 // ns: when the connection was last seen open, and first seen closed
	left             bool         // it has given up, which holds for the rest of the session
}

func (p *presence) begin(now time.Time) {
	if p.left { // the times stay, so that gaveUp is true for the commands behind that batch too
		return
	}
	p.since = now
	p.lastOpen.Store(0)
	p.closed.Store(0)
}

// lookAtClient is called by the session's alarm, first after timers.FirstLook.
func (s *session) lookAtClient() {
	age := int64(time.Since(s.presence.since))
	if socket.PeerClosed(s.conn) {
		s.presence.closed.CompareAndSwap(0, age)
	} else {
		s.presence.lastOpen.Store(age)
	}
}

// gaveUp looks again, and reports whether the client has waited for the batch, and then hung up. One that has closed its side
// before the first look, as nc does, is taken to be still reading.
func (s *session) gaveUp() bool {
	if s.presence.lastOpen.Load() == 0 {
		return false
	}
	s.lookAtClient()
	return s.presence.closed.Load() != 0
}

// abandoned reports whether no further copy of the batch may be sent, and may look at the client for that.
func (s *session) abandoned() bool {
	if s.partlyDecided { // the rest of the pipeline may be the EXPIRE of an INCR
		return false
	}
	if s.in.setsReplies { // the client has no reason to stay
		return false
	}
	if !s.gaveUp() {
		return false
	}
	if len(s.state.queue) > 0 { // EXEC would run more than this batch
		return true
	}
	return !onlyFollowUps(s.in.batch())
}

// followUps finish an earlier call, and charge nothing more if they are repeated. Without them, a counter would
// never expire, a lockout would stay, or a hold would be free.
var followUps = strings.Fields("expire pexpire expireat pexpireat del unlink hdel srem zrem rl.reset rl.commit rl.cancel rl.renew")

// companions charge nothing, so a batch of follow-ups may have them too.
var companions = func() []string {
	names := strings.Fields("multi exec select ping quit exists type ttl pttl rl.peek")
	for _, c := range data.Commands {
		if c.Access == data.Reads {
			names = append(names, c.Name)
		}
	}
	return names
}()

// onlyFollowUps reports whether a batch has a follow-up, and nothing that could be charged.
func onlyFollowUps(commands []byte) (found bool) {
	for args := range eachCommand(commands) {
		is := func(name string) bool { return bytes.EqualFold(args[0], []byte(name)) }
		if slices.ContainsFunc(followUps, is) {
			found = true
		} else if !slices.ContainsFunc(companions, is) {
			return false
		}
	}
	return found
}

// countIfGaveUp is called at the end of a delivery. To leave a command that waits is no sign of a short timeout.
func (s *session) countIfGaveUp(d *delivery) {
	if d.mayWait || s.in.setsReplies || s.presence.left || !s.gaveUp() {
		return
	}
	s.presence.left = true
	total := s.p.stats.gaveUp.Add(1)
	s.p.logGaveUp.Do(func() {
		s.p.cfg.Log.Warn("a client has hung up before its answer, and may be charged twice if it retries; turn its retries off, or raise its timeout above the proxy's",
			"client", s.conn.RemoteAddr(),
			"waited_at_least", time.Duration(s.presence.lastOpen.Load()).Round(time.Millisecond),
			"waited_at_most", time.Duration(s.presence.closed.Load()).Round(time.Millisecond),
			"proxy_timeout", s.p.cfg.Timeout, "total", total)
	})
}

// refuseAbandoned counts the commands as failed. It writes errors, in case the client has closed only its own direction.
func (s *session) refuseAbandoned() {
	s.p.stats.inDoubt.Add(s.refuse(s.doubt, "INDOUBT "+errAbandoned.Error()+"; perhaps charged, do not retry blindly"))
	s.p.stats.unsent.Add(s.refuseRest("BUSY " + errAbandoned.Error() + "; not charged"))
}
