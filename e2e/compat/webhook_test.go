//go:build compat

package compat

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// webhookFeed is a receiver that can be down, and knows where the webhook's stored cursor is.
type webhookFeed struct {
	*framework.Receiver
	down    atomic.Bool
	refused atomic.Int64

	markers  int
	cursor   int64 // the last event before the backlog
	received int   // deliveries before the backlog
}

func newWebhookFeed(t *testing.T) *webhookFeed {
	f := &webhookFeed{}
	f.Receiver = framework.NewReceiver(t, func(w http.ResponseWriter, _ *http.Request) bool {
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
func (f *webhookFeed) mark(nd *framework.Node) (key string) {
	f.T.Helper()
	f.markers++
	key = fmt.Sprint("name=", f.markers)
	nd.Client.Expect("[1 ", fmt.Sprintf("RL.CHECK marker %s ID %[1]s", key))
	return key
}

// leaveBacklog lets the leader deliver all events and store its cursor, and leaves one more undelivered.
func (f *webhookFeed) leaveBacklog(c *framework.Cluster) {
	f.T.Helper()
	leader := c.Leader()
	delivered := f.Await(f.mark(leader))
	f.cursor = delivered[len(delivered)-1].Data.ID
	f.refused.Store(0)
	f.down.Store(true)
	f.mark(leader)
	framework.Eventually(f.T, 20*time.Second, "a refused delivery", func() bool { return f.refused.Load() > 0 })
	f.received = len(f.Accepted())

	// The reload of a changed URL stores the cursor, and logs the one from which it starts again.
	changed := strings.Replace(framework.ReadText(f.T, c.ConfigFile), f.URL, f.URL+"/changed", 1)
	if err := os.WriteFile(c.ConfigFile, []byte(changed), 0o600); err != nil {
		f.T.Fatal(err)
	}
	if err := leader.Cmd.Process.Signal(syscall.SIGHUP); err != nil {
		f.T.Fatal(err)
	}
	stored := regexp.MustCompile(fmt.Sprintf(`webhook started.* after=%d\b`, f.cursor))
	framework.Eventually(f.T, 20*time.Second, "the cursor is stored", func() bool { return stored.MatchString(leader.Out.String()) })
}

// wantResumed checks that deliveries go on right after the cursor, and leave no event out.
func (f *webhookFeed) wantResumed(nd *framework.Node) {
	f.T.Helper()
	f.down.Store(false)
	f.Await(f.mark(nd))
	next := f.cursor + 1
	for _, d := range f.Accepted()[f.received:] {
		switch id := d.Data.ID; {
		case id <= f.cursor:
			f.T.Fatalf("event %d was sent again, although the stored cursor is %d", id, f.cursor)
		case id > next:
			f.T.Fatalf("event %d was lost: the next delivery is %d", next, id)
		case id == next: // a later leader may repeat the ones before
			next++
		}
	}
}
