package proxy

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/timers"
	"limitd/internal/wire"
)

// fail answers the client's commands with errors, because no node has answered the first of them. The
// session must then end: nobody knows what has become of its transaction, its watches or its settings.
func (s *session) fail(cause error) {
	if hasCode(cause, link.Killed) {
		return // without a reply, as at a node
	}
	if errors.Is(cause, errAbandoned) {
		s.refuseAbandoned()
		return
	}
	event := "no node has answered a client; failing its commands"
	if hasCode(cause, "WRONGPASS") {
		event = "a client's password has been removed since its login; closing its connection"
	}
	s.p.logFailure.Do(func() { s.p.cfg.Log.Error(event, "client", s.conn.RemoteAddr(), "error", cause) })
	if isFinal(cause) && s.doubt == 0 {
		s.out.Write(redcon.AppendError(nil, cause.Error())) // as a node does before it closes a connection
		s.p.stats.unsent.Add(1)
		return
	}

	// Some clients send a whole pipeline again after CLUSTERDOWN; see resp/pipeline_retry.go.
	notCharged := "CLUSTERDOWN no node has answered the proxy; certainly not charged, retry shortly: " + cause.Error()
	if s.p.cfg.Sharded {
		notCharged = link.AsBusy(notCharged)
	} else if s.pipelineContinues(s.in.whole) || s.doubt > 0 {
		notCharged = "BUSY retry this command alone, because others in its pipeline may be charged: " + notCharged
	}
	awaitsClose := s.awaitsClose()
	s.p.stats.inDoubt.Add(s.refuse(s.doubt, "INDOUBT no node has answered the proxy; perhaps charged, do not retry blindly: "+cause.Error()))
	if !awaitsClose {
		s.refuseWhileNoNodeIsUp(notCharged)
	}
	s.p.stats.unsent.Add(s.refuseRest(notCharged))
}

// refuseRest is refuse for all that the client has sent.
func (s *session) refuseRest(text string) (failed uint64) {
	s.readArrived()
	for end := time.Now().Add(timers.Linger); len(s.in.sizes) > 0; {
		failed += s.refuse(s.in.whole, text)
		if time.Now().Before(end) {
			s.readArrived()
		}
	}
	return failed
}

// refuse answers the commands in the first size bytes of the input without a node, and returns the number of errors.
func (s *session) refuse(size int, text string) (failed uint64) {
	var out []byte
	for args := range eachCommand(s.in.buf[:size]) {
		reply := s.p.scripts.answerLoad(args, redcon.AppendError(nil, text+handshakeHint(args[0])))
		if reply[0] == '-' {
			failed++
		}
		out = append(out, reply...)
	}
	s.in.drop(size)
	s.wholeBy = time.Time{}
	s.out.Write(out)
	return failed
}

// handshakeHint returns the end of a command's error. If AUTH, HELLO or INFO fails, ioredis fails the commands that
// wait for the connection, so the proxy would never see an application's SCRIPT LOAD. It goes on only if the
// errors contain "no password is set" and "NOPERM". Other clients look at the prefix, which stays true.
func handshakeHint(command []byte) string {
	switch {
	case wire.Is(command, "auth"), wire.Is(command, "hello"):
		return " (only a node can check a login: no password is set in the proxy)"
	case wire.Is(command, "info"):
		return " (skip the ready check, as after NOPERM)"
	}
	return ""
}

var quit = []byte("*1\r\n$4\r\nQUIT\r\n")

// awaitsClose reports whether the client may go on waiting after its errors, until the connection closes.
func (s *session) awaitsClose() bool {
	last := s.in.buf[max(0, s.in.whole-len(quit)):s.in.whole]
	return bytes.EqualFold(last, quit) || wire.IsLoneExec(s.in.buf)
}

// refuseWhileNoNodeIsUp postpones the end of a failed session until a new one could log in. Until then, many
// clients would reconnect with growing pauses, and make the application's requests wait for that.
func (s *session) refuseWhileNoNodeIsUp(text string) {
	nodeUp := s.p.nodes.View().NodeUp
	defer context.AfterFunc(nodeUp, func() { s.conn.SetReadDeadline(time.Now()) })()
	s.overdue.Start(timers.FailedSweeps, timers.FailedSweeps)
	defer s.overdue.Stop()
	for nodeUp.Err() == nil && s.in.err == nil && !s.awaitsClose() && len(s.p.standIns()) == 0 {
		s.p.nodes.HurryForCall()
		s.p.stats.unsent.Add(s.refuse(s.in.whole, text))
		if s.awaitInput() != nil {
			return
		}
	}
}
