//go:build compat

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// webhookFeed is a receiver that can be down, and knows where the webhook's stored cursor is.
type webhookFeed struct {
	*receiver
	down    atomic.Bool
	refused atomic.Int64

	markers  int
	cursor   int64 // the last event before the backlog
	received int   // deliveries before the backlog
}

func newWebhookFeed(t *testing.T) *webhookFeed {
	f := &webhookFeed{}
	f.receiver = newReceiver(t, func(w http.ResponseWriter, _ *http.Request) bool {
		if !f.down.Load() {
			return false
		}
		f.refused.Add(1)
		w.WriteHeader(http.StatusServiceUnavailable)
		return true
	})
	return f
}

// mark raises an event under correctionPolicies, and returns its key.
func (f *webhookFeed) mark(nd *node) (key string) {
	f.t.Helper()
	f.markers++
	key = fmt.Sprint("name=", f.markers)
	nd.r.replies("[1 ", fmt.Sprintf("RL.CHECK marker %s ID %[1]s", key))
	return key
}

func (f *webhookFeed) deliveries() []delivery {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.accepted)
}

// leaveBacklog lets the leader deliver all events and store its cursor, and leaves one more undelivered.
func (f *webhookFeed) leaveBacklog(c *cluster) {
	f.t.Helper()
	leader := c.leader()
	delivered := f.await(f.mark(leader))
	f.cursor = delivered[len(delivered)-1].Data.ID
	f.refused.Store(0)
	f.down.Store(true)
	f.mark(leader)
	eventually(f.t, 20*time.Second, "a refused delivery", func() bool { return f.refused.Load() > 0 })
	f.received = len(f.deliveries())

	// The reload of a changed URL stores the cursor, and logs the one from which it starts again.
	changed := strings.Replace(readText(f.t, c.file), f.url, f.url+"/changed", 1)
	if err := os.WriteFile(c.file, []byte(changed), 0o600); err != nil {
		f.t.Fatal(err)
	}
	if err := leader.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		f.t.Fatal(err)
	}
	stored := regexp.MustCompile(fmt.Sprintf(`webhook started.* after=%d\b`, f.cursor))
	eventually(f.t, 20*time.Second, "the cursor is stored", func() bool { return stored.MatchString(leader.out.String()) })
}

// wantResumed checks that deliveries go on right after the cursor, and leave no event out.
func (f *webhookFeed) wantResumed(nd *node) {
	f.t.Helper()
	f.down.Store(false)
	f.await(f.mark(nd))
	next := f.cursor + 1
	for _, d := range f.deliveries()[f.received:] {
		switch id := d.Data.ID; {
		case id <= f.cursor:
			f.t.Fatalf("event %d was sent again, although the stored cursor is %d", id, f.cursor)
		case id > next:
			f.t.Fatalf("event %d was lost: the next delivery is %d", next, id)
		case id == next: // a later leader may repeat the ones before
			next++
		}
	}
}
