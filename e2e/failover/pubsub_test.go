//go:build e2e || race

package e2e

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// Every node delivers a message once, and a node that replays or catches up on its log does not repeat it.
func TestMessagesReachEveryNodeOnce(t *testing.T) {
	c := startPatientCluster(t, 3)
	leader := c.leader()
	restarted := c.others(leader)[0]
	eventually(t, time.Minute, "the feature level", func() bool { return restarted.r.Publish(t.Context(), "news", "early").Err() == nil })
	subscribe := func(nd *node) (s *redis.PubSub) {
		eventually(t, time.Minute, "a subscription", func() bool {
			s = nd.r.Subscribe(t.Context(), "news")
			_, err := s.ReceiveTimeout(t.Context(), time.Second)
			if err != nil {
				s.Close()
			}
			return err == nil
		})
		t.Cleanup(func() { s.Close() })
		return s
	}
	publish := func(text string, subscribers ...*redis.PubSub) {
		t.Helper()
		if err := leader.r.Publish(t.Context(), "news", text).Err(); err != nil {
			t.Fatal(err)
		}
		for i, s := range subscribers {
			got, err := s.ReceiveTimeout(t.Context(), 20*time.Second)
			if m, ok := got.(*redis.Message); !ok || m.Payload != text {
				t.Fatalf("subscriber %d got %v, %v, want %q", i, got, err, text)
			}
		}
	}
	c.awaitAllDecide()
	steady := []*redis.PubSub{subscribe(leader), subscribe(c.others(leader)[1])}
	publish("first", append(steady, subscribe(restarted))...)
	restarted.kill()
	publish("missed", steady...)
	c.start(restarted)
	again := subscribe(restarted)
	var got any
	eventually(t, time.Minute, "a message on the restarted node", func() bool {
		publish("new", steady...)
		got, _ = again.ReceiveTimeout(t.Context(), 100*time.Millisecond)
		return got != nil
	})
	if m, ok := got.(*redis.Message); !ok || m.Payload != "new" {
		t.Errorf("the restarted node delivered %v", got)
	}
}
