package nemesis

import (
	"context"
	"time"

	"limitd/jepsen/lab"
)

var rejects = []Nemesis{
	{"reject-leader", "a running leader that is taken for dead and serves stale reads", Firewall, []lab.Ability{lab.Reject}, func(ctx context.Context, e *Env) error {
		id := e.leader()
		return e.reject(ctx, id, split([]string{id}, e.others(id), lab.PeerPort))
	}},
	{"reject-some", "an election on the word of a minority; a follower of a deposed leader", Firewall, []lab.Ability{lab.Reject}, func(ctx context.Context, e *Env) error {
		id := e.leader()
		others := e.others(id)
		return e.reject(ctx, id, split([]string{id}, others[min(1, len(others)):], lab.PeerPort))
	}},
	{"reject-one-way", "a leader that reconnects during an early election", Firewall, []lab.Ability{lab.Reject}, func(ctx context.Context, e *Env) error {
		id := e.leader()
		if e.Rand.IntN(3) == 0 {
			return e.reject(ctx, "dials from "+id, oneWay([]string{id}, e.others(id)))
		}
		return e.reject(ctx, "dials to "+id, oneWay(e.others(id), []string{id}))
	}},
	// Other faults would leave the followers no healthy majority, and so nothing to check.
	{"undialable-leader", "a leader that dials out, cannot be dialled and keeps leading", Firewall | Links | Nodes | Members, []lab.Ability{lab.Reject}, func(ctx context.Context, e *Env) error {
		firewall, ok := e.Lab.Network().(lab.Firewall)
		if !ok {
			return lab.ErrUnable
		}
		id := e.leader()
		before, _ := e.Ask.Info(id)
		return e.during([]string{id}, "dials to it are rejected", func() error {
			if err := firewall.Reject(oneWay(e.others(id), []string{id})); err != nil {
				return err
			}
			lasted := e.wait(ctx, 5500*time.Millisecond, 6*time.Second) // long enough for service to be due
			after, _ := e.Ask.Info(id)
			if lasted && after["raft_role"] == "leader" && after["raft_term"] == before["raft_term"] {
				e.complain("%s kept leading though nobody could dial it", id)
			}
			return firewall.Reject(nil)
		})
	}},
}

// reject applies firewall rules for 0.2 to 2.5 s. It also resets the idle connections between
// those nodes, as the death of a process would.
func (e *Env) reject(ctx context.Context, detail string, rules []lab.Cut) error {
	network := e.Lab.Network()
	firewall, ok := network.(lab.Firewall)
	if !ok {
		return lab.ErrUnable
	}
	return e.during(senders(rules), detail, func() error {
		if err := firewall.Reject(rules); err != nil {
			return err
		}
		for _, c := range rules {
			if err := network.Sever(c.From, c.To); err != nil {
				return err
			}
		}
		e.wait(ctx, 200*time.Millisecond, 2500*time.Millisecond)
		return firewall.Reject(nil)
	})
}
