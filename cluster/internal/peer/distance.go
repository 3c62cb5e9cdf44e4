package peer

import (
	"context"
	"net"
	"time"

	"limitd/internal/base/farlink"
)

// distantNetwork simulates a round trip between this node and all others.
type distantNetwork struct {
	Network
	roundTrip time.Duration
}

func (d distantNetwork) Listen(ctx context.Context, addr string) (net.Listener, error) {
	ln, err := d.Network.Listen(ctx, addr)
	if err != nil {
		return nil, err
	}
	return distantListener{ln, d.roundTrip}, nil
}

func (d distantNetwork) Dial(ctx context.Context, addr string, deadline time.Time) (net.Conn, error) {
	conn, err := d.Network.Dial(ctx, addr, deadline)
	if err != nil {
		return nil, err
	}
	return farlink.Delay(conn, d.roundTrip), nil
}

type distantListener struct {
	net.Listener
	roundTrip time.Duration
}

func (l distantListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return farlink.Delay(conn, l.roundTrip), nil
}
