package check

import (
	"testing"
	"time"

	"limitd/jepsen/history"
	"limitd/jepsen/invariant"
)

func TestOnlyAnOutageExcusesAnErrorOfTheProxy(t *testing.T) {
	const ms, failed = int64(time.Millisecond), int64(10 * time.Second)
	for name, tc := range map[string]struct {
		err        string
		after      int64 // ms from the command to its error
		from, to   int64 // of the outage, in ms before the error
		violations int64
	}{
		"not resent":               {"INDOUBT x", 5, 5, -1000, 1},
		"connection closed":        {"EOF", 5, 5, -1000, 1},
		"elected in time":          {"CLUSTERDOWN x", 2500, 2500, 1700, 1},
		"elected too late":         {"INDOUBT x", 2500, 2500, 600, 0},
		"quickly in a long outage": {"CLUSTERDOWN x", 200, 4000, -1000, 0},
		"as a long outage ends":    {"CLUSTERDOWN x", 410, 4000, 350, 0},
		"as a short outage ends":   {"CLUSTERDOWN x", 410, 1000, 350, 1},
		"after a long outage":      {"CLUSTERDOWN x", 200, 4000, 600, 1},
		"a leader's refusal":       {"OOM x", 5, 0, 0, 0},
	} {
		node := history.NodeHealth{Voter: true, Up: true, Disk: true, Client: true}
		e := &evidence{
			health:     []history.Health{{Nodes: map[string]history.NodeHealth{"n1": node}}},
			invariants: []invariant.Op{{F: "once-incr", Sent: failed - tc.after*ms, Time: failed, Error: tc.err}},
		}
		for at := int64(0); at < 2*failed; at += 20 * ms {
			if at < failed-tc.from*ms || at > failed-tc.to*ms {
				o := &op{outcome: history.OK, invoke: &history.Event{Node: "n1", Time: at, Cmd: []string{"CL.THROTTLE", "k", "5", "1", "1"}}}
				o.done = &history.Event{Time: at + ms, Reply: []any{int64(0), int64(6), int64(5), int64(-1), int64(1)}}
				o.parseCommand()
				o.parseReply()
				e.ops = append(e.ops, o)
			}
		}
		var r result
		if checkProxyAnswers(e, &r); r.violations != tc.violations {
			t.Errorf("%s: %d violations, want %d: %v", name, r.violations, tc.violations, r.Examples)
		}
	}
}
