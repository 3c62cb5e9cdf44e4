package proxy

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/proxy/link"
	"limitd/internal/proxy/timers"
	"limitd/resp"
)

func TestGroupsFormOnlyWhileBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gs := groups{made: time.Now()}
		wave := func(after time.Duration, batches, want int) {
			t.Helper()
			time.Sleep(after)
			grouped := 0
			for range batches {
				if gs.enter() {
					grouped++
				}
				defer gs.leave()
			}
			if grouped != want {
				t.Errorf("%d of %d batches form groups, want %d", grouped, batches, want)
			}
		}
		wave(0, groupFrom, 0)
		wave(0, groupFrom+2, 2)
		wave(timers.Grouping/2, groupFrom, groupFrom)
		wave(timers.Grouping/2, groupFrom, 0)
	})
}

// Commands share a group only if they have the same name and script.
func TestOddMemberLeavesItsGroupUnharmed(t *testing.T) {
	const script = "EVAL while(ARGV[1]=='slow')do\tend;return{redis.call('INCR',KEYS[1]),string.rep('x',ARGV[1])} 1 "
	for name, tc := range map[string]struct{ odd, oddReply, plain, plainReply string }{
		"a slow script":         {script + "a slow", "-ERR", script + "NAME 1", "* :1 x"},
		"a huge reply":          {script + "a 200000", "* :1 xxx", script + "NAME 1", "* :1 x"},
		"a reply beyond memory": {script + "a 900000", "-", script + "NAME 1", "* :1 x"},
		"a wrong login":         {"AUTH wrong", "-WRONGPASS", "AUTH secret", "+OK"},
		"a waiting call":        {"RL.TAKE used 1/1d WAIT 50s", "", "RL.TAKE NAME 1/1d", "* :1"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(cfg *Config, node *resp.Config) {
				oneConnection(cfg, node)
				cfg.MaxBuffers = 600_000
			}, func(t *testing.T, r *rig) {
				clients := []*conn{r.dial(r.addr), r.dial(r.addr), r.dial(r.addr)}
				for _, c := range clients {
					c.do("AUTH secret", "+OK")
				}
				clients[0].do("RL.TAKE used 1/1d", "*")
				plain := func(key string) string { return strings.ReplaceAll(tc.plain, "NAME", key) }
				r.sendAsGroup(clients, plain("first"), tc.odd, plain("last"))
				clients[0].expect(tc.plainReply)
				clients[2].expect(tc.plainReply)
				if tc.oddReply != "" {
					clients[1].expect(tc.oddReply)
				}
				wantBetween(t, "resends", r.proxy.stats.resends.Load(), 0, 1)
				wantBetween(t, "batches that shared a request", r.proxy.stats.grouped.Load(), 3, 3)
			})
		})
	}
}

func TestResendsTravelAlone(t *testing.T) {
	simulate(t, oneConnection, func(t *testing.T, r *rig) {
		clients := []*conn{r.loggedIn(r.addr), r.loggedIn(r.addr)}
		r.nodes[1].kill()
		r.idle()
		r.lose(replyLost, "INCR")
		r.sendAsGroup(clients, "INCR a", "INCR b")
		for _, c := range clients {
			c.expect(":1")
		}
		wantBetween(t, "batches that shared a request", r.proxy.stats.grouped.Load(), 2, 2)
	})
}

func TestOnlyBatchesWithLikeDeadlinesShareAGroup(t *testing.T) {
	gs, now := groups{open: map[groupKey]*group{}}, time.Now()
	opens := func(later time.Duration) bool { return gs.join(groupKey{}, nil, new(link.Part), now.Add(later)) != nil }
	if !opens(0) || opens(10*ms) || !opens(time.Second) {
		t.Error("want the first two batches in one group, and the third in another")
	}
}
