package peer

import (
	"bufio"
	"context"
	"fmt"
	"time"
)

// AskAsStranger calls whoever answers at addr, on a connection of its own. It claims no cluster
// and no member's name, so a node of any cluster or generation answers. TLS applies as usual.
func (p *Port) AskAsStranger(ctx context.Context, addr string, kind uint8, timeout time.Duration) ([]byte, error) {
	deadline := time.Now().Add(timeout)
	conn, err := p.dialFor(ctx, linkKey{addr: addr, anyone: true, guest: true, stranger: true}, purposeRPC, timeout)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err := conn.SetDeadline(deadline); err != nil {
		return nil, fmt.Errorf("peer %q: %w", addr, err)
	}
	if _, err := conn.Write(appendRequest(nil, rpcRequest{id: 1, kind: kind, remaining: uint32(timeout.Milliseconds())})); err != nil {
		return nil, fmt.Errorf("peer %q: %w", addr, err)
	}
	a, err := readResponse(bufio.NewReader(conn))
	if err == nil && a.status != statusAnswer {
		err = ErrNoAnswer
	}
	if err != nil {
		return nil, fmt.Errorf("peer %q: %w", addr, err)
	}
	return a.payload, nil
}

// Stranger asks nodes for a process that has no peer port.
type Stranger interface {
	AskAsStranger(ctx context.Context, addr string, kind uint8, timeout time.Duration) ([]byte, error)
}

// NewStranger uses only the RaftID, Insecure, TLS and Network of cfg. It needs no closing.
func NewStranger(cfg Config) Stranger {
	cfg.Known = func(string) (bool, string) { return false, "" }
	return newPort(cfg)
}
