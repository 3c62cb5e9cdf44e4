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
	// silence is how long a node may leave a probe unanswered. It equals the default of raft.silence_timeout.
	silence = 300 * time.Millisecond
)

var errSilent = errors.New("no answer within " + silence.String())

// watch probes a node on a connection of its own, until ctx ends.
func (ns *nodes) watch(ctx context.Context, n *node) {
	var up *upstream
	for ctx.Err() == nil {
		var status link.Status
		var err error
		if up == nil {
			up, err = dial(ctx, n, time.Now().Add(dialTimeout))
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
		select {
		case <-ctx.Done():
		case <-n.wake:
		case <-time.After(probeEvery):
		}
	}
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
