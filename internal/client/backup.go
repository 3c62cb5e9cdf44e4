package client

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"limitd/snapshot"
)

// Source describes the node that made a backup.
type Source struct {
	Host    string
	Stale   bool          // it had no leader, so the backup may lack recent writes
	Lag     time.Duration // bounds the age of a stale backup; not positive: unknown
	Changed time.Time     // the cluster's date at the last change, for a download

	Conflict bool // the node hears another history of the cluster
}

func (s *session) source(ctx context.Context) (Source, error) {
	st, err := s.status(ctx, Timeout)
	return Source{Host: s.host, Stale: st.leaderless, Lag: st.lag, Conflict: st.conflict}, err
}

// Save has a node write a backup to its own disk, and returns the path.
func (c Client) Save(ctx context.Context, timeout time.Duration) (path any, from Source, err error) {
	err = c.withSession(ctx, func(s *session) (err error) {
		if from, err = s.source(ctx); err == nil {
			path, err = s.call(ctx, timeout, "RL.SNAPSHOT", "SAVE")
		}
		return err
	})
	return path, from, err
}

// Backup has a node take a snapshot, copies it to w, and verifies it on the way.
// After an error, what was written must be discarded. timeout applies to each command.
func (c Client) Backup(ctx context.Context, timeout time.Duration, w io.Writer, progress func(done, total int64)) (from Source, err error) {
	err = c.withSession(ctx, func(s *session) (err error) {
		if from, err = s.source(ctx); err != nil {
			return err
		}
		reply, err := s.call(ctx, timeout, "RL.SNAPSHOT", "OPEN")
		if text, _ := ErrorReply(err); strings.HasPrefix(text, "ERR unknown") {
			return fmt.Errorf("%s cannot send backups: upgrade it, or omit --output to save on its disk", s.host)
		}
		if err != nil {
			return err
		}
		total, _ := reply.(int64)
		var done int64
		var failed error // reported in place of the truncation that it causes
		info, err := snapshot.Inspect(&partReader{next: func() string {
			if failed != nil || done >= total {
				return ""
			}
			if reply, failed = s.call(ctx, timeout, "RL.SNAPSHOT", "READ"); failed != nil {
				return ""
			}
			part, _ := reply.(string)
			_, failed = io.WriteString(w, part)
			done += int64(len(part))
			progress(done, total)
			return part
		}})
		if err = cmp.Or(failed, err); err != nil {
			return fmt.Errorf("backup failed after %d of %d bytes: %v", done, total, err) // not wrapped: w cannot start again
		}
		from.Changed = time.Unix(0, info.Header.T+info.Header.Offset)
		return nil
	})
	return from, err
}

// partReader reads the parts that next returns, until one is empty.
type partReader struct {
	next func() string
	part strings.Reader
}

func (r *partReader) Read(p []byte) (int, error) {
	if r.part.Len() == 0 {
		r.part.Reset(r.next())
	}
	return r.part.Read(p)
}
