//go:build failover

package failover

import (
	"slices"
	"testing"
	"time"
)

func TestShortTimeoutOutlastsRollingRestarts(t *testing.T) {
	for _, su := range []setup{{name: "Default", reads: true}, {name: "Zones", reads: true, zones: true}} {
		t.Run(su.name, func(t *testing.T) {
			r := startRig(t, su)
			client := r.startProxy(100 * time.Millisecond)
			stop := r.load(client)
			defer stop()
			for range 10 {
				leader, followers := r.roles()
				restartAll(r.store, leader, followers)
			}
			calls := stop()
			r.audit(client, 0, false)
			t.Logf("%d calls, of which the longest took %.0f ms", len(calls), 1000*calls.pause())
		})
	}
}

// A script reads TIME in a loop, beside the usual load.
func TestTimeThroughTransfers(t *testing.T) {
	for _, su := range []setup{{name: "Last release", previous: true}, {name: "Default"}} {
		t.Run(su.name, func(t *testing.T) {
			t.Parallel()
			r := startRig(t, su)
			client := r.startProxy(10 * time.Second)
			defer r.load(client)()
			var last time.Time
			// lag returns how far cluster time is behind this machine's clock.
			lag := func(readFor time.Duration) time.Duration {
				least := time.Hour
				for began := time.Now(); time.Since(began) < readFor; time.Sleep(time.Millisecond) {
					reply, err := client.Eval(t.Context(), "return redis.call('TIME')", nil).Int64Slice()
					must(t, err)
					now := time.Unix(reply[0], reply[1]*1000)
					if now.Before(last) && !su.previous {
						t.Errorf("TIME has gone back by %v", last.Sub(now))
					}
					last = now
					least = min(least, time.Since(now))
				}
				return least
			}
			before := lag(time.Second)
			leader, _ := r.roles()
			for i := range 100 {
				next := r.copies[(slices.Index(r.copies, leader)+1+i)%3]
				transferred := make(chan error, 1)
				go func() { transferred <- next.client.Do(t.Context(), "RL.CLUSTER", "TRANSFER", next.host.Name[:1]).Err() }()
				lag(750 * time.Millisecond) // a node rests for 2 s after its transfer
				must(t, <-transferred)
			}
			t.Logf("100 transfers have lost %v", (lag(time.Second) - before).Round(time.Millisecond))
		})
	}
}
