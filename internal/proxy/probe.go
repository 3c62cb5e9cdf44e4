package proxy

import (
	"context"
	"errors"
	"io"
	"os"
	"time"

	"limitd/internal/proxy/link"
)

const (
	probeEvery = 100 * time.Millisecond
	// redialEvery is how often a probe uses a new connection. An old one would go on working after a
	// certificate has expired, and hide that sessions can no longer move.
	redialEvery = 10 * time.Second
	// silence is how long a node may leave a probe unanswered. It equals the default of raft.silence_timeout.
	silence = 300 * time.Millisecond
)

var errSilent = errors.New("no answer within " + silence.String())

// watch probes a node on a connection of its own, until ctx ends.
func (ns *nodes) watch(ctx context.Context, n *node) {
	var up *upstream
	var dialed time.Time
	for ctx.Err() == nil {
		var status link.Status
		var err error
		if up == nil {
			dialed = time.Now()
			up, err = dial(ctx, n, dialed.Add(dialTimeout))
		}
		sent := time.Now()
		if err == nil {
			status, err = up.probe()
		}
		if err != nil && up != nil {
			up.close()
			up = nil
		}
		if ctx.Err() == nil {
			ns.note(ctx, n, sent, status, err)
		}
		if err == nil && time.Since(dialed) >= ns.redialEvery {
			dialed = time.Now()
			up = ns.redial(ctx, n, up)
		}
		select {
		case <-ctx.Done():
		case <-n.wake:
		case <-time.After(probeEvery):
		}
	}
}

// redial returns a new connection to the node in place of old, or old if a new one does not work.
func (ns *nodes) redial(ctx context.Context, n *node, old *upstream) *upstream {
	up, err := dial(ctx, n, time.Now().Add(dialTimeout))
	if err == nil {
		if _, err = up.probe(); err != nil { // a node refuses a client's certificate only after the handshake
			up.close()
		}
	}
	if ctx.Err() == nil {
		ns.noteRedial(n, err)
	}
	if err != nil {
		return old
	}
	old.close()
	return up
}

// probe asks for the node's status.
func (u *upstream) probe() (link.Status, error) {
	u.conn.SetDeadline(time.Now().Add(silence))
	if _, err := io.WriteString(u.conn, link.Probe); err != nil {
		return link.Status{}, err
	}
	if _, err := u.in.Peek(1); errors.Is(err, os.ErrDeadlineExceeded) {
		// If it was this process that was paused, the answer is already there.
		u.conn.SetDeadline(time.Now().Add(10 * time.Millisecond))
	}
	status, err := u.in.Status()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = errSilent
	}
	return status, err
}
