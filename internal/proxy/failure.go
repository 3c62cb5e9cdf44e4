package proxy

import (
	"bytes"
	"context"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/proxy/link"
)

// fail answers the client's commands with errors, because no node has answered the first of them. The
// session must then end: nobody knows what has become of its transaction, its watches or its settings.
func (s *session) fail(cause error) {
	if hasCode(cause, link.Killed) {
		return // without a reply, as at a node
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
	if s.pipelineContinues(s.in.whole) || s.doubt > 0 {
		notCharged = "BUSY retry this command alone, because others in its pipeline may be charged: " + notCharged
	}
	s.p.stats.inDoubt.Add(s.refuse(s.doubt, "INDOUBT no node has answered the proxy; perhaps charged, do not retry blindly: "+cause.Error()))
	s.refuseWhileNoNodeIsUp(notCharged)
	s.readArrived()
	for end := time.Now().Add(lingerTime); len(s.in.sizes) > 0; {
		s.p.stats.unsent.Add(s.refuse(s.in.whole, notCharged))
		if time.Now().Before(end) {
			s.readArrived()
		}
	}
}

// refuse answers the commands in the first size bytes of the input with an error, and returns their number.
func (s *session) refuse(size int, text string) uint64 {
	commands, _ := s.in.count(size)
	s.in.drop(size)
	s.wholeBy = time.Time{}
	s.out.Write(bytes.Repeat(redcon.AppendError(nil, text), commands))
	return uint64(commands)
}

var quit = []byte("*1\r\n$4\r\nQUIT\r\n")

// refuseWhileNoNodeIsUp postpones the end of a failed session until a new one could log in. Until then, many
// clients would reconnect with growing pauses, and make the application's requests wait for that.
func (s *session) refuseWhileNoNodeIsUp(text string) {
	nodeUp := s.p.nodes.view().nodeUp
	defer context.AfterFunc(nodeUp, func() { s.conn.SetReadDeadline(time.Now()) })()
	for nodeUp.Err() == nil && s.in.err == nil {
		if bytes.EqualFold(s.in.buf[max(0, s.in.whole-len(quit)):s.in.whole], quit) {
			return // the client waits for the connection to close
		}
		s.p.stats.unsent.Add(s.refuse(s.in.whole, text))
		if s.awaitInput() != nil {
			return
		}
	}
}
