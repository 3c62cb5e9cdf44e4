package cluster

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// lifecycle tracks the background goroutines and tells them when the node stops.
type lifecycle struct {
	fatal func(error) // halts the node

	background sync.WaitGroup
	stopping   chan struct{}
	halted     chan struct{} // closed when the node must not go on
	haltOnce   sync.Once
	ended      chan struct{} // closed after stopping or halted
	endOnce    sync.Once
	retiring   atomic.Bool // an orderly stop has begun; see Node.Retire
	overdue    atomic.Bool // see votes.Member
}

func (lc *lifecycle) end() { lc.endOnce.Do(func() { close(lc.ended) }) }

// timeout returns a context that also ends when the node stops.
func (lc *lifecycle) timeout(d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	go func() {
		select {
		case <-lc.stopping:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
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
	lc.releaseAtStop(f)
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		if err == raft.ErrRaftShutdown && (lc.isStopping() || lc.isHalted()) {
			return errClosed
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-lc.stopping:
		return errClosed
	case <-lc.halted:
		return errClosed
	}
}

// releaseAtStop makes f.Error return when the node stops or halts. Raft abandons futures that are
// still queued at shutdown, which would leak their waiters. They have an exported field for
// this, but their types are private. It reports whether f has the field.
func (lc *lifecycle) releaseAtStop(f raft.Future) bool {
	field := reflect.Indirect(reflect.ValueOf(f)).FieldByName("ShutdownCh")
	if field.CanSet() {
		field.Set(reflect.ValueOf(lc.ended))
	}
	return field.CanSet()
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
