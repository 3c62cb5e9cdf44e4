package mirrorctl

import (
	"testing"

	"limitd/internal/proxy/mirror/board"
)

func TestCheckNothingLost(t *testing.T) {
	const pause = 7
	proxy := func(name string, drops, failed, lost int64) board.Proxy {
		return board.Proxy{Name: name, Paused: pause, Lost: lost, Rows: map[string]board.Row{"INCR": {Total: board.Counts{Drops: drops, Errors: failed}}}}
	}
	old := proxy("old", 1, 1, 1)
	if err := checkNothingLost([]board.Proxy{old}, []board.Proxy{old, proxy("new", 0, 0, 0)}, pause); err != nil {
		t.Error(err)
	}
	for name, now := range map[string][]board.Proxy{
		"drop":             {proxy("old", 2, 1, 1)},
		"error":            {proxy("old", 1, 2, 1)},
		"lost reply":       {proxy("old", 1, 1, 2)},
		"replaced":         {proxy("new", 0, 0, 0)},
		"new, with a drop": {old, proxy("new", 1, 0, 0)},
		"new, and killed":  {old, {Name: "new"}},
	} {
		if checkNothingLost([]board.Proxy{old}, now, pause) == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
