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

// Backup has a node take a snapshot, copies it to w, and verifies it on the way.
// After an error, what was written must be discarded. timeout applies to each command.
func (c Client) Backup(ctx context.Context, timeout time.Duration, w io.Writer, progress func(done, total int64)) error {
	return c.withSession(ctx, func(s *session) error {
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
		_, err = snapshot.Inspect(&partReader{next: func() string {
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
		return nil
	})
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
