//go:build e2e || race

package failover

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
)

// Every node delivers a message once, and a node that replays or catches up on its log does not repeat it.
func TestMessagesReachEveryNodeOnce(t *testing.T) {
	c := framework.StartPatientCluster(t, 3)
	leader := c.Leader()
	restarted := c.Others(leader)[0]
	framework.Eventually(t, time.Minute, "the feature level", func() bool { return restarted.Client.Publish(t.Context(), "news", "early").Err() == nil })
	subscribe := func(nd *framework.Node) (s *redis.PubSub) {
		framework.Eventually(t, time.Minute, "a subscription", func() bool {
			s = nd.Client.Subscribe(t.Context(), "news")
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
		if err := leader.Client.Publish(t.Context(), "news", text).Err(); err != nil {
			t.Fatal(err)
		}
		for i, s := range subscribers {
			got, err := s.ReceiveTimeout(t.Context(), 20*time.Second)
			if m, ok := got.(*redis.Message); !ok || m.Payload != text {
				t.Fatalf("subscriber %d got %v, %v, want %q", i, got, err, text)
			}
		}
	}
	c.AwaitAllReady()
	steady := []*redis.PubSub{subscribe(leader), subscribe(c.Others(leader)[1])}
	publish("first", append(steady, subscribe(restarted))...)
	restarted.Kill()
	publish("missed", steady...)
	c.Start(restarted)
	again := subscribe(restarted)
	var got any
	framework.Eventually(t, time.Minute, "a message on the restarted node", func() bool {
		publish("new", steady...)
		got, _ = again.ReceiveTimeout(t.Context(), 100*time.Millisecond)
		return got != nil
	})
	if m, ok := got.(*redis.Message); !ok || m.Payload != "new" {
		t.Errorf("the restarted node delivered %v", got)
	}
}
