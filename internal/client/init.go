package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

const (
	uploadPart = 32 << 10 // within the default of resp.max_arg_bytes
	initPoll   = 500 * time.Millisecond
)

// Renewable is a backup of which a newer one can appear.
type Renewable interface {
	// Renew reports whether what was read may be outdated. The next read then starts anew.
	Renew(context.Context) bool
}

var errOutdated = errors.New("there is a newer backup")

// Init has a node start a cluster, from backup unless that is nil, and waits until the cluster serves.
// It returns false if there is a cluster already. Until the timeout, it reports to waiting what is missing.
func (c Client) Init(ctx context.Context, timeout time.Duration, lost []string, backup io.Reader, waiting func(reason string)) (created bool, err error) {
	c.AnyState = true
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	lastReason := "no reply"
	pause := func(reason string) bool {
		if ctx.Err() == nil && reason != lastReason {
			lastReason = reason
			waiting(reason)
		}
		select {
		case <-ctx.Done():
		case <-time.After(initPoll):
		}
		return ctx.Err() == nil
	}
	if _, err := c.endpoints(); err != nil {
		return false, err
	}
	for {
		// Once a node has answered, no other is tried: the nodes accept only one founder, and only a Renewable can be read again.
		var outcome error
		err = c.withSession(ctx, func(s *session) error {
			if _, err := s.call(ctx, Timeout, "PING"); err != nil {
				return err
			}
			created, outcome = s.init(ctx, timeout, lost, backup, pause)
			return nil
		})
		if outcome == errOutdated {
			continue // an upload belongs to its connection
		}
		if err == nil {
			err = outcome
			break
		}
		if !hasNotRun(err) || !pause(err.Error()) {
			break
		}
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		err = fmt.Errorf("timed out after %v (%s); `limitd cluster nodes` shows whether a cluster exists", timeout, lastReason)
	}
	return created, err
}

func (s *session) init(ctx context.Context, timeout time.Duration, lost []string, backup io.Reader, pause func(string) bool) (created bool, err error) {
	command := []any{"RL.CLUSTER", "INIT"}
	if backup != nil {
		command = append(command, "BACKUP")
		if err := s.upload(ctx, backup); err != nil {
			return false, err
		}
	}
	if len(lost) > 0 {
		command = append(command, "LOST", strings.Join(lost, ","))
	}
	attempt := func() (any, error) {
		if r, ok := backup.(Renewable); ok && r.Renew(ctx) {
			return nil, errOutdated
		}
		return s.call(ctx, timeout, command...)
	}
	reply, err := attempt()
	for errorCode(err) == "TRYAGAIN" {
		text, _ := ErrorReply(err)
		if !pause(strings.TrimPrefix(text, "TRYAGAIN ")) {
			break
		}
		reply, err = attempt()
	}
	if err != nil || reply == int64(0) {
		return false, err
	}
	for {
		st, err := s.status(ctx, Timeout)
		if err != nil || !st.leaderless {
			return true, err
		}
		if !pause("the new cluster is electing a leader") {
			return true, ctx.Err()
		}
	}
}

func (s *session) upload(ctx context.Context, backup io.Reader) error {
	part := make([]byte, uploadPart)
	for {
		n, err := io.ReadFull(backup, part)
		if err == io.EOF {
			return nil
		}
		if err != nil && err != io.ErrUnexpectedEOF {
			return fmt.Errorf("read the backup: %w", err)
		}
		if _, err := s.call(ctx, Timeout, "RL.SNAPSHOT", "WRITE", part[:n]); err != nil {
			return err
		}
	}
}
