//go:build mirror

package mirror

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/base/switches"
)

// step is a command that `limitd mirror switch` sends on its way to a store.
type step struct{ to, name, sends string }

const (
	pauseInLimitd = "\nPAUSE\r"
	pauseInRedis  = "\nset\r\n$19\r\nlimitd:mirror:pause\r"
)

var switchTo = map[string]string{"limitd": "mirror switch URL limitd --force --exact count:*", "redis": "mirror switch URL redis"}

// The victim gets SIGKILL while a step is in transit.
func TestKillDuringSwitch(t *testing.T) {
	for _, at := range []step{
		{"limitd", "pause-in-limitd", pauseInLimitd},
		{"limitd", "pause-in-redis", pauseInRedis},
		{"limitd", "copy", "\npaused\r"},
		{"limitd", "switch-in-limitd", "\nlimitd\r"},
		{"limitd", "switch-in-redis", "\nZADD\r"},
		{"redis", "pause-in-redis", pauseInRedis},
		{"redis", "switch-in-redis", "\nZADD\r"},
	} {
		for _, victim := range []string{"command", "proxy"} {
			t.Run(fmt.Sprintf("%s/to-%s/%s", victim, at.to, at.name), func(t *testing.T) {
				t.Parallel()
				killDuringSwitch(t, victim, at)
			})
		}
	}
}

func killDuringSwitch(t *testing.T, victim string, at step) {
	s := startSite(t, redisServer, 1)
	survivors, third := []endpoint{s.startProxy(), s.startProxy()}, s.startProxy()
	counters := count(t, survivors...)
	if at.to == "redis" {
		s.await(0, "", switchTo["limitd"])
		awaitAnswering(t, "limitd", survivors...)
	}
	s.await(0, "", "mirror status URL")
	watch := watchForTwoStores(counters, at.to)
	watch(survivors[0])
	watch(survivors[1])

	doomed := make(chan *framework.Process, 1)
	var killed atomic.Bool
	kill := sync.OnceFunc(func() {
		killed.Store(true)
		(<-doomed).Kill()
	})
	see := func(sent string) {
		if strings.Contains(sent, pauseInLimitd) {
			s.redis.client.Incr(t.Context(), "count:late") // so that the pause has something to copy
		}
		if strings.Contains(sent, at.sends) {
			kill()
		}
	}
	relayed := *s
	relayed.url = "redis://" + framework.StartRelay(t, s.redis.addr, s.redis.client.Options().TLSConfig, see)
	relayed.redis.ca = ""
	relayed.nodes = framework.StartRelay(t, s.nodes, nil, see)
	command := relayed.launch(switchTo[at.to])
	doomed <- map[string]*framework.Process{"command": command, "proxy": third.Process}[victim]
	code := command.Wait(time.Minute)
	if !killed.Load() {
		t.Fatal("the switch has ended before that step")
	}
	survivors = append(survivors, s.startProxy())
	watch(survivors[2])

	time.Sleep(switches.Pause) // the calls continue across the end of an abandoned pause
	counters.AwaitProgress()
	answering := survivors[0].client.Get(t.Context(), storeKey).Val()
	t.Logf("exit code %d, and %s answers", code, answering)
	if report, _ := s.try("mirror status URL"); !strings.HasPrefix(report, answering+" answers") {
		t.Errorf("the report is\n%s", report)
	}
	if victim == "proxy" && (code == 0) != (answering == at.to) {
		t.Error("the exit code is wrong")
	}

	s.await(0, "", switchTo[at.to])
	awaitAnswering(t, at.to, survivors...)
	counters.AwaitProgress()
}

// watchForTwoStores returns a function that adds a proxy to a check: once the new store has answered
// through any proxy, the old one answers no later call.
func watchForTwoStores(counters *framework.Counters, to string) func(endpoint) {
	var switched atomic.Bool
	return func(proxy endpoint) {
		counters.T.Cleanup(counters.Stop) // before the proxy ends
		counters.Start("the store of "+proxy.addr, func(int64) error {
			time.Sleep(framework.Pace)
			late := switched.Load()
			store, err := proxy.client.Get(context.Background(), storeKey).Result()
			if store == to {
				switched.Store(true)
			} else if err == nil && late {
				return fmt.Errorf("%s answers after %s has", store, to)
			}
			return err
		})
	}
}
