package proxy

import (
	"context"
	"errors"
	"os"
	"time"

	"limitd/internal/proxy/link"
)

const (
	// rosterEvery is how often at most a probe tells the node which sessions still use it, and its pools are tidied.
	rosterEvery = time.Second
	// lateAnswer is how long a connection of a pool is kept for the answer to its ping.
	lateAnswer = 10 * time.Second
	// defaultSilence is how long a node may leave a probe unanswered. It equals the default of raft.silence_timeout.
	defaultSilence = 300 * time.Millisecond
)

var errSilent = errors.New("no answer within " + defaultSilence.String())

// watch probes a node in each sweep, until ctx ends. It uses the latest connection that has led to the node.
func (ns *nodes) watch(ctx context.Context, n *node, up *upstream) {
	defer func() { up.Close() }()
	var err error
	var rostered time.Time
	for ctx.Err() == nil {
		var status link.Status
		var killed []link.SessionID
		sent := time.Now()
		if err == nil || err == errSilent { // after any other error, the connection is broken
			var roster link.Roster
			if sent.Sub(rostered) >= rosterEvery {
				roster, rostered = ns.seats.roster(n), sent
			}
			status, killed, err = up.probe(ns.self, roster, ns.cfg.silence)
			if err == nil && roster != nil {
				n.tidy()
			}
		}
		if ctx.Err() == nil {
			ns.note(n, sent, time.Since(up.asked), status, err)
			ns.seats.disconnect(n, killed)
		}
		select {
		case <-ctx.Done():
		case <-n.wake:
		case fresh := <-n.fresh:
			up.Close()
			up, err = fresh, nil
		}
	}
}

// probe asks for the node's status. The connection can be probed again after errSilent.
func (u *upstream) probe(self link.Proxy, roster link.Roster, silence time.Duration) (link.Status, []link.SessionID, error) {
	if u.unanswered { // that answer is out of date
		if _, _, err := u.awaitStatus(silence); err != nil {
			return link.Status{}, nil, err
		}
	}
	request := []byte(link.Probe)
	if u.greeting.Linked() {
		request = link.AppendLink(nil, self.For(u.greeting), roster)
	}
	u.asked = time.Now()
	u.send(request, time.Now().Add(dialTimeout))
	return u.awaitStatus(silence)
}

// Ping implements pool.Conn.
func (u *upstream) Ping() error {
	u.send([]byte(link.Probe), time.Now().Add(lateAnswer))
	_, _, err := u.in.Status()
	if _, refused := err.(link.ErrorReply); refused { // its last borrower has left a transaction open
		return nil
	}
	return err
}

func (u *upstream) awaitStatus(silence time.Duration) (link.Status, []link.SessionID, error) {
	// If it was this process that was paused, the second look finds the answer.
	u.unanswered = u.silentFor(silence) && u.silentFor(10*time.Millisecond)
	if u.unanswered {
		return link.Status{}, nil, errSilent
	}
	u.conn.SetReadDeadline(time.Now().Add(silence))
	return u.in.Status()
}

func (u *upstream) silentFor(d time.Duration) bool {
	u.conn.SetReadDeadline(time.Now().Add(d))
	_, err := u.in.Peek(1)
	return errors.Is(err, os.ErrDeadlineExceeded)
}
