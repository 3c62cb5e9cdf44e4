package pubsub

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

type recorder struct {
	texts []string
	block chan struct{}
}

func (r *recorder) MayRead(string) bool { return true }

func (r *recorder) Receive(_ Subscription, m *Message) {
	if r.block != nil {
		<-r.block
	}
	r.texts = append(r.texts, m.Text[:min(len(m.Text), 20)])
}

func TestOldEntriesAreNotDelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var now atomic.Int64 // 0: the node is still starting
		b := New(func() (int64, bool) { return now.Load(), now.Load() > 0 })
		early, late := &recorder{}, &recorder{}
		publish := func(text string, at int64) { b.Publish(Channel, []byte("c"), []byte(text), at) }
		b.Subscribe(early, Subscription{Channel, "c"})
		publish("replayed", 10)
		time.Sleep(30 * time.Nanosecond)
		now.Store(130) // so it subscribed at 100
		publish("replayed late", 99)
		now.Store(200)
		b.Subscribe(late, Subscription{Pattern, "*"})
		publish("caught up", 100)
		publish("new", 200)
		synctest.Wait()
		if !slices.Equal(early.texts, []string{"caught up", "new"}) || !slices.Equal(late.texts, []string{"new"}) {
			t.Errorf("got %q and %q", early.texts, late.texts)
		}
	})
}

func TestTheBacklogIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, r := New(func() (int64, bool) { return 0, true }), &recorder{block: make(chan struct{})}
		b.Subscribe(r, Subscription{Channel, "c"})
		text := make([]byte, maxBacklog/4)
		for range 5 {
			b.Publish(Channel, []byte("c"), text, 0)
		}
		close(r.block)
		synctest.Wait()
		if len(r.texts) != 3 || b.Dropped() != 2 || b.bytes != 0 {
			t.Errorf("%d delivered, %d dropped, %d bytes left", len(r.texts), b.Dropped(), b.bytes)
		}
	})
}
