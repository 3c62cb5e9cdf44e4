package nemesis

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"
)

// The operator would restart the leader and heal the network, and the run would look valid.
func TestALeaderThatExitsOrClingsIsAComplaint(t *testing.T) {
	for name, want := range map[string]string{"transfer-hung": "n1 ended", "undialable-leader": "n1 kept leading"} {
		inBubble(t, name, func(t *testing.T, ctx context.Context) {
			e, l := newEnv(t, 3, 0)
			l.clings = true
			if name == "transfer-hung" {
				time.AfterFunc(time.Second, func() { l.Node("n1").Kill() })
			}
			found, _ := Find(name)
			if err := found[0].Run(ctx, e); err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprint(e.Complaints()); !strings.Contains(got, want) {
				t.Errorf("complaints: %s", got)
			}
		})
	}
}
