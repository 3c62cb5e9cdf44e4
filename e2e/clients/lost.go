package main

import (
	"context"
	"fmt"
	"net"

	"limitd/internal/testutil/nettest"
	"limitd/proc/nodes"
)

// lose finds out whether the client repeats a call whose reply was lost: then a
// plain call is charged twice, and the client never knows. Under an ID it must be
// charged once all the same.
func (m *matrix) lose(ctx context.Context, r *row, at *nodes.Node) error {
	if r.client.generator {
		return nil
	}
	k := keysFor(r, lostReply, 0)
	a, charged, err := m.loseOne(ctx, r, at, k.plain, "CL.THROTTLE", k.plain, m.limit-1, 1, 86400)
	if err != nil {
		return err
	}
	r.resends = charged > 1
	if a.ok != r.resends {
		return fmt.Errorf("a call whose reply was lost is charged %d times and answered %q", charged, a.text)
	}
	a, charged, err = m.loseOne(ctx, r, at, k.byID, "RL.TAKE", k.byID, m.window(), "ID", k.byID)
	if err != nil {
		return err
	}
	if charged != 1 || a.ok && a.number(0) != 1 {
		return fmt.Errorf("a call with an ID whose reply was lost is charged %d times and answered %q", charged, a.text)
	}
	return nil
}

// loseOne makes a call behind a proxy that loses its reply, and returns what the
// client was told and how often the server has charged it.
func (m *matrix) loseOne(ctx context.Context, r *row, at *nodes.Node, key string, command ...any) (a answer, charged int64, err error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return a, 0, err
	}
	defer ln.Close()
	lossy := nettest.Lossy{To: at.Addr, Mark: key}
	lossy.Armed.Store(true)
	go nettest.Serve(ln, lossy.Relay)
	d, err := startDriver(r.client, m.dir, ln.Addr().String(), login{})
	if err != nil {
		return a, 0, err
	}
	defer d.stop()
	// A connection that has carried a call is a good one to lose.
	if a, err = d.ask("call", "CL.THROTTLE", "lost:before:"+slug(r.client.name), m.limit-1, 1, 86400); err != nil {
		return a, 0, err
	} else if !a.ok {
		return a, 0, fmt.Errorf("the call before is answered %q%s", a.text, d.said)
	}
	if a, err = d.ask(append([]any{"call"}, command...)...); err != nil {
		return a, 0, err
	}
	if lossy.Armed.Load() {
		return a, 0, fmt.Errorf("no reply was lost, and the answer is %q", a.text)
	}
	look := append(append([]any{}, command...), 0)
	if command[0] != "CL.THROTTLE" {
		look = []any{"RL.PEEK", command[1], command[2]}
	}
	n, err := remaining(ctx, at, look...)
	return a, int64(m.limit) - n, err
}
