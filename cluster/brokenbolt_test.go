package cluster

import (
	"sync"

	"github.com/hashicorp/raft"

	"limitd/cluster/internal/logstore"
)

// brokenBolt is a bolt file that fails as told.
type brokenBolt struct {
	logstore.Backend

	mu   sync.Mutex
	fail error         // of every write
	hold chan struct{} // writes wait until it is closed
}

func (b *brokenBolt) failWrites(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fail = err
}

// holdWrites makes writes wait until release is called.
func (b *brokenBolt) holdWrites() (release func()) {
	hold := make(chan struct{})
	b.mu.Lock()
	defer b.mu.Unlock()
	b.hold = hold
	return sync.OnceFunc(func() {
		b.mu.Lock()
		b.hold = nil
		b.mu.Unlock()
		close(hold)
	})
}

func (b *brokenBolt) write() error {
	b.mu.Lock()
	hold, err := b.hold, b.fail
	b.mu.Unlock()
	if hold != nil {
		<-hold
	}
	return err
}

// Readers wait for a write that hangs: bbolt holds the lock that they need too.
func (b *brokenBolt) read() {
	b.mu.Lock()
	hold := b.hold
	b.mu.Unlock()
	if hold != nil {
		<-hold
	}
}

func (b *brokenBolt) FirstIndex() (uint64, error) { b.read(); return b.Backend.FirstIndex() }

func (b *brokenBolt) LastIndex() (uint64, error) { b.read(); return b.Backend.LastIndex() }

func (b *brokenBolt) GetLog(i uint64, l *raft.Log) error {
	b.read()
	return b.Backend.GetLog(i, l)
}

func (b *brokenBolt) Values() (logstore.Values, error) { b.read(); return b.Backend.Values() }

func (b *brokenBolt) StoreLogs(logs []*raft.Log) error {
	if err := b.write(); err != nil {
		return err
	}
	return b.Backend.StoreLogs(logs)
}

func (b *brokenBolt) SetValues(v logstore.Values) error {
	if err := b.write(); err != nil {
		return err
	}
	return b.Backend.SetValues(v)
}
