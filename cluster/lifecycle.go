package cluster

import (
	"context"
	"errors"
	"sync"

	"github.com/hashicorp/raft"
)

// lifecycle tracks the background goroutines and tells them when the node stops.
type lifecycle struct {
	fatal func(error) // halts the node

	background sync.WaitGroup
	stopping   chan struct{}
	halted     chan struct{} // closed when the node must not go on
	haltOnce   sync.Once
}

func (lc *lifecycle) isStopping() bool {
	select {
	case <-lc.stopping:
		return true
	default:
		return false
	}
}

func (lc *lifecycle) isHalted() bool {
	select {
	case <-lc.halted:
		return true
	default:
		return false
	}
}

// await waits for a future of raft; raft does not answer all when it shuts down.
func (lc *lifecycle) await(ctx context.Context, f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-lc.stopping:
		return errClosed
	case <-lc.halted:
		return errClosed
	}
}

// errClosed says that the node was closed.
var errClosed = errors.New("the node is closed")

// broadcast wakes all who wait for the next news.
type broadcast struct {
	mu sync.Mutex
	ch chan struct{}
}

func (b *broadcast) next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch == nil {
		b.ch = make(chan struct{})
	}
	return b.ch
}

func (b *broadcast) announce() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}
