package backup

import (
	"context"
	"errors"
	"strings"
	"time"

	"limitd/internal/backup/s3"
)

const noticePrefix = "stopping-"

// ErrStopping is why a prefix stands for no backup yet.
var ErrStopping = errors.New("a node is still stopping, and may upload a newer backup")

// Notice is an object which says that a node is stopping.
type Notice struct {
	objects *s3.Prefix
	name    string
}

// StopNotice returns the notice of a node that will have exited by a time.
func (b *Bucket) StopNotice(raftID string, until time.Time) Notice {
	return Notice{b.objects, noticePrefix + until.UTC().Format(timeLayout) + "-" + raftID}
}

// Post writes the notice.
func (n Notice) Post(ctx context.Context) error { return n.objects.Put(ctx, n.name, s3.Text("\n")) }

// Withdraw removes it.
func (n Notice) Withdraw(ctx context.Context) error { return n.objects.Delete(ctx, n.name) }

// notices reports whether some notice holds, and returns the names of those that have expired.
func notices(objects []s3.Object) (holds bool, expired []string) {
	for _, o := range objects {
		rest, isNotice := strings.CutPrefix(o.Name, noticePrefix)
		text, _, _ := strings.Cut(rest, "-")
		until, err := time.Parse(timeLayout, text)
		switch {
		case !isNotice, err != nil:
		case time.Now().Before(until):
			holds = true
		default:
			expired = append(expired, o.Name)
		}
	}
	return holds, expired
}
