package watch

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"testing"
	"time"

	"limitd/internal/client"
	"limitd/internal/proxy/link"
)

// idleWatcher is one that does not run.
func idleWatcher() *Watcher {
	w, _ := New(Config{Targets: func() ([]client.Target, error) { return nil, nil }}, nil, nil)
	return w
}

func TestAgeAndStateOfAnOutage(t *testing.T) {
	const s = time.Second
	now := time.Unix(1e9, 0)
	for name, c := range map[string]struct {
		before time.Duration // 0: none
		facts  facts
		age    time.Duration
		state  clusterState
	}{
		"it begins":                  {0, facts{}, 0, stale},
		"it goes on":                 {s, facts{watched: true}, s, electing},
		"it lasts":                   {2 * s, facts{watched: true}, 2 * s, down},
		"nobody calls":               {2 * s, facts{}, 2 * s, stale},
		"it ends":                    {9 * s, facts{led: true, reported: 9 * s}, 0, led},
		"a leader has come and gone": {9 * s, facts{newTerm: true}, 0, stale},
		"an election has failed":     {9 * s, facts{newTerm: true, watched: true}, 9 * s, down},
		"a freeze":                   {31 * s, facts{freeze: 30 * s}, s, stale},
		"a long freeze":              {69 * s, facts{freeze: 60 * s}, 0, stale},
		"the survivors know more":    {s, facts{reported: 9 * s}, 9 * s, stale},
		"or less":                    {9 * s, facts{reported: s}, 9 * s, stale},
		"a batch was decided":        {9 * s, facts{reported: 9 * s, decided: s}, s, stale},
		"a batch knows more":         {s, facts{stalled: 2 * s, watched: true}, 2 * s, down},
	} {
		o := outage{patience: 2 * s}
		if c.before > 0 {
			o.began = now.Add(-c.before)
		}
		c.facts.now = now
		c.facts.decided = cmp.Or(c.facts.decided, time.Hour)
		o = o.next(c.facts)
		if state, age := o.state(now, c.facts.watched), now.Sub(cmp.Or(o.began, now)); state != c.state || age != c.age {
			t.Errorf("%s: state %d and age %v, want %d and %v", name, state, age, c.state, c.age)
		}
	}
}

func TestSurvivorAnswersInAnOutage(t *testing.T) {
	joined := link.Status{Process: "p", History: production}
	kinds := map[rune]*Node{'e': {status: link.Status{Process: "p"}}, 'r': {status: joined}, 's': {status: joined, ledAt: time.Now()}}
	// The nodes are empty, have restarted or have survived.
	for up, want := range map[string]string{"ese": "s", "rse": "s", "srs": "ss", "eer": "r", "ee": "ee"} {
		var v View
		for _, kind := range up {
			kinds[kind].key = string(kind)
			kinds[kind].via.Store(new(address))
			v.add(kinds[kind])
		}
		got := ""
		for _, p := range v.survivors {
			got += p.key
		}
		if got != want {
			t.Errorf("of %q, %q get the calls, want %q", up, got, want)
		}
	}
}

func TestNodeThatMayBeCutOffDoesNotDateTheOutage(t *testing.T) {
	recent := time.Now().Add(time.Hour)
	survivor := func(lasted time.Duration) *address {
		return &address{last: &Node{state: up, probed: recent, status: link.Status{Gauges: link.Gauges{Outage: lasted}}}}
	}
	kinds := map[rune]*address{
		'H': survivor(time.Hour), 'S': survivor(time.Second),
		'r': {err: io.EOF, dial: dialRecord{ended: recent}}, 'o': {err: io.EOF}, 'b': {last: &Node{state: broken}}, // refused now or long ago, and broken
		'1': {err: os.ErrDeadlineExceeded, dial: dialRecord{ended: recent, tries: 1}}, '2': {err: os.ErrDeadlineExceeded, dial: dialRecord{ended: recent, tries: 2}},
		'u': {err: errNotProbed}, 'm': {last: &Node{state: silent}}, // untried and mute
	}
	for addresses, want := range map[string]time.Duration{"Hrr": time.Hour, "Hro": 0, "Hrb": 0, "HSrrr": time.Second, "H22": time.Hour, "H12": 0, "H": 0, "HSr": 0, "Hru": 0, "Hrm": 0, "rrr": 0} {
		w := idleWatcher()
		for i, kind := range addresses {
			a := kinds[kind]
			w.addresses[fmt.Sprint(i)] = a
			if a.works() {
				a.last.via.Store(a)
				w.View().add(a.last)
			}
		}
		if got := w.reportedOutage(w.View()); got != want {
			t.Errorf("%s: got %v, want %v", addresses, got, want)
		}
	}
}
