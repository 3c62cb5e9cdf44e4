package mirror

import (
	"context"
	"slices"
	"sync"
	"time"

	"limitd/internal/base/switches"
)

// tried are the commands of ofServer, besides WATCH, that applications depend on and that change nothing.
var tried = words("TIME,INFO,ROLE,SCAN,DBSIZE,RANDOMKEY,SCRIPT EXISTS,FUNCTION LIST")

const (
	maxWaitingTrials = 16
	tryEvery         = time.Second // for one command and login, unless a larger one comes
)

// trials gives limitd samples of the commands that are not mirrored, so that a refusal shows before the switch.
// They stay out of the lanes, where a slow one would delay calls.
type trials struct {
	waiting chan trial

	mu      sync.Mutex
	largest map[trialKind]int // memory of the trials since began
	began   time.Time
}

type trialKind struct {
	route
	name string
}

type trial struct {
	trialKind
	commands []*command
}

func (t *trials) add(to route, c *call) {
	if to.store != switches.Limitd {
		return
	}
	kind := trialKind{to, c.commands[0].name}
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.began) > tryEvery {
		t.largest = map[trialKind]int{}
		t.began = time.Now()
	}
	if c.memory <= t.largest[kind] {
		return
	}
	select {
	case t.waiting <- trial{kind, c.commands}:
		t.largest[kind] = c.memory
	default:
	}
}

func (m *Mirror) runTrials(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case t := <-m.trials.waiting:
			m.try(ctx, t)
		}
	}
}

// try reports nothing of a limitd that is down or refuses the login, because the calls show that.
func (m *Mirror) try(ctx context.Context, t trial) {
	c, err := m.connect(ctx, t.store, t.login, mirrorTimeout)
	if err != nil {
		return
	}
	defer c.close()
	replies, err := c.exchange(t.commands)
	i := slices.IndexFunc(replies, (*reply).failed)
	switch {
	case i >= 0 && replies[i].hasError("ERR", "NOPERM"):
		m.stats.addTrial(t.name, replies[i].err)
	case i < 0 && err == nil:
		m.stats.addTrial(t.name, "")
	}
}
