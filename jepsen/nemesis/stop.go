package nemesis

import (
	"context"
	"errors"
	"time"

	"limitd/jepsen/history"
	"limitd/jepsen/lab"
)

// stopTime is how long a node may take to end after SIGTERM: it hands over and drains.
const stopTime = 30 * time.Second

var stops = []Nemesis{
	{"stop", "an orderly end in the middle of everything", Nodes, nil, func(ctx context.Context, e *Env) error {
		id := e.victim()
		return e.orderly([]string{id}, "SIGTERM", func() error {
			if err := e.stop(id); err != nil {
				return err
			}
			e.wait(ctx, 0, 2*time.Second)
			return e.start(id)
		})
	}},
	{"rolling-restart", "a restart of all nodes in turn that is felt", Nodes, nil, func(ctx context.Context, e *Env) error {
		for _, id := range e.Roster.List() {
			err := e.orderly([]string{id}, "SIGTERM", func() error {
				if err := e.stop(id); err != nil {
					return err
				}
				return e.start(id)
			})
			if err != nil || !e.wait(ctx, time.Second, 2*time.Second) {
				return err
			}
		}
		return nil
	}},
	{history.StopAll, "a leader that answers early while its followers leave", Nodes | Members, nil, func(_ context.Context, e *Env) error {
		return e.restartAll(func() error { return nil })
	}},
	{history.NewAddresses, "a cluster that stays down; one member taken for another", Nodes | Members | Links | Firewall, []lab.Ability{lab.Netns}, func(_ context.Context, e *Env) error {
		return e.restartAll(func() error { return e.Lab.(lab.Renumberer).Renumber(e.Rand) })
	}},
}

// restartAll stops all members at once, calls meanwhile, and starts them again.
func (e *Env) restartAll(meanwhile func() error) error {
	ids := e.everybody()
	return e.orderly(ids, "SIGTERM", func() error {
		err := e.each(ids, func(n lab.Node) error { return e.stop(n.ID()) })
		if err == nil {
			err = meanwhile()
		}
		for _, id := range ids {
			err = errors.Join(err, e.start(id))
		}
		return err
	})
}

// stop ends a node in order. It must end with code 0, or with 3 if it may have been removed.
func (e *Env) stop(id string) error {
	n := e.Lab.Node(id)
	if !n.Running() {
		return nil
	}
	code, err := n.Stop(stopTime)
	if removed := code == 3 && !e.Roster.Votes(id); err == nil && code != 0 && !removed {
		e.complain("%s ended with code %d after SIGTERM", id, code)
	}
	return err
}
