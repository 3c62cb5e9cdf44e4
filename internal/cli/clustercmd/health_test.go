package clustercmd

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
	"limitd/internal/testutil/nettest"
)

// A node closes its connections when it restarts within its process for a recovery.
func TestStickyCheckOutlastsAClosedConnection(t *testing.T) {
	for _, sticky := range []bool{false, true} {
		ln := nettest.Listen(t)
		var restarted atomic.Bool
		go redcon.Serve(ln, func(conn redcon.Conn, cmd redcon.Command) {
			switch {
			case !strings.EqualFold(string(cmd.Args[0]), "INFO"):
				conn.WriteError("ERR unknown command")
			case restarted.Swap(true):
				conn.WriteBulkString("# Raft\r\nraft_role:waiting\r\nwas_ready:1\r\n")
			default:
				conn.Close()
			}
		}, nil, nil)
		c := remote{cmdutil.Remote{Client: client.Client{Addr: ln.Addr().String(), AnyState: true}}}
		reason, err := c.notReady(t.Context(), time.Minute, sticky)
		if reason != "" || (err == nil) != sticky {
			t.Errorf("sticky %v: %q, %v", sticky, reason, err)
		}
	}
}

// A retry after the timeout would report that it cannot connect.
func TestStickyCheckOfASilentNodeEndsAtItsTimeout(t *testing.T) {
	ln := nettest.Listen(t)
	c := remote{cmdutil.Remote{Client: client.Client{Addr: ln.Addr().String(), AnyState: true}}}
	_, err := c.notReady(t.Context(), 2*time.Second, true)
	if err == nil || !strings.Contains(err.Error(), "waiting for a reply") {
		t.Errorf("got %v, want a timeout while waiting for a reply", err)
	}
}
