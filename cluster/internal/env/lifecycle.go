package env

import (
	"context"
	"errors"
	"reflect"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Lifecycle tracks the background goroutines and tells them when the node stops.
type Lifecycle struct {
	halt func(error)

	background sync.WaitGroup
	stopping   chan struct{}
	halted     chan struct{} // closed when the node must not go on
	haltOnce   sync.Once
	ended      chan struct{} // closed after stopping or halted
	endOnce    sync.Once
}

// Go runs f in a goroutine that Wait waits for.
func (lc *Lifecycle) Go(f func()) { lc.background.Go(f) }

// Wait returns when all goroutines have ended.
func (lc *Lifecycle) Wait() { lc.background.Wait() }

// Stop tells the goroutines to end. It must be called only once.
func (lc *Lifecycle) Stop() {
	close(lc.stopping)
	lc.end()
}

// Fatal halts a node that cannot continue safely. Only the first call has an effect.
func (lc *Lifecycle) Fatal(err error) {
	lc.haltOnce.Do(func() {
		close(lc.halted)
		lc.end()
		lc.halt(err)
	})
}

// Stopping returns a channel that Stop closes.
func (lc *Lifecycle) Stopping() <-chan struct{} { return lc.stopping }

// Halted returns a channel that Fatal closes.
func (lc *Lifecycle) Halted() <-chan struct{} { return lc.halted }

// Sleep reports whether d passed before the node stopped.
func (lc *Lifecycle) Sleep(d time.Duration) bool { return Sleep(d, lc.stopping) }

// Ticks yields once in each interval, until the node stops.
func (lc *Lifecycle) Ticks(interval time.Duration) func(yield func() bool) {
	return func(yield func() bool) {
		t := time.NewTicker(interval)
		defer t.Stop()
		for {
			select {
			case <-lc.stopping:
				return
			case <-t.C:
			}
			if !yield() {
				return
			}
		}
	}
}

func (lc *Lifecycle) end() { lc.endOnce.Do(func() { close(lc.ended) }) }

// Timeout returns a context that also ends when the node stops.
func (lc *Lifecycle) Timeout(d time.Duration) (context.Context, context.CancelFunc) {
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

// IsStopping reports whether Stop was called.
func (lc *Lifecycle) IsStopping() bool {
	select {
	case <-lc.stopping:
		return true
	default:
		return false
	}
}

// IsHalted reports whether Fatal was called.
func (lc *Lifecycle) IsHalted() bool {
	select {
	case <-lc.halted:
		return true
	default:
		return false
	}
}

// Await waits for a future of Raft, or until the node ends. Raft abandons some futures at shutdown.
func (lc *Lifecycle) Await(ctx context.Context, f raft.Future) error {
	lc.ReleaseAtStop(f)
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		if err == raft.ErrRaftShutdown && (lc.IsStopping() || lc.IsHalted()) {
			return ErrClosed
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-lc.stopping:
		return ErrClosed
	case <-lc.halted:
		return ErrClosed
	}
}

// ReleaseAtStop makes f.Error return when the node stops or halts. Raft abandons futures that are
// still queued at shutdown, which would leak their waiters. They have an exported field for
// this, but their types are private. It reports whether f has the field.
func (lc *Lifecycle) ReleaseAtStop(f raft.Future) bool {
	field := reflect.Indirect(reflect.ValueOf(f)).FieldByName("ShutdownCh")
	if field.CanSet() {
		field.Set(reflect.ValueOf(lc.ended))
	}
	return field.CanSet()
}

// ErrClosed says that the node was closed.
var ErrClosed = errors.New("the node is closed")

// Broadcast wakes all waiters at each announcement. The zero value is ready to use.
type Broadcast struct {
	mu sync.Mutex
	ch chan struct{}
}

// Next returns a channel that the next announcement closes.
func (b *Broadcast) Next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch == nil {
		b.ch = make(chan struct{})
	}
	return b.ch
}

// Announce wakes the waiters.
func (b *Broadcast) Announce() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}

// Sleep reports whether d passed before stop was closed.
func Sleep(d time.Duration, stop <-chan struct{}) bool {
	select {
	case <-time.After(d):
		return true
	case <-stop:
		return false
	}
}
