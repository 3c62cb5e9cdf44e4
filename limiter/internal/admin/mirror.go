package admin

import (
	"errors"
	"fmt"

	"limitd/internal/base/switches"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

var errSwitchMoved = &call.Error{Status: call.Conflict, Text: "ERR the pause has expired, or another switch has begun; nothing was changed"}

// Switches returns the mirror's switches.
func (a *Admin) Switches() switches.Records {
	all, _ := state.Load(a.tx, a.tx.Key(record.SystemSpace, nil), record.SwitchesSubkey, switches.Decode)
	if all == nil {
		return switches.Records{}
	}
	return all
}

func (a *Admin) storeSwitch(id string, r switches.Record) (call.Reply, error) {
	if len(id) != switches.IDLength || checkID(id) != nil {
		return call.Reply{}, fmt.Errorf("the ID of a Redis has %d characters", switches.IDLength)
	}
	all := a.Switches()
	all[id] = r
	if len(all) > switches.MaxRecords {
		return call.Reply{}, fmt.Errorf("a cluster keeps the switches of at most %d Redis servers", switches.MaxRecords)
	}
	return data.OK, a.tx.Store(state.Unbounded, a.tx.Key(record.SystemSpace, nil), record.SwitchesSubkey, all.Encode(), record.Forever)
}

// PauseSwitch begins a pause.
func (a *Admin) PauseSwitch(q *request.PauseSwitch) (call.Reply, error) {
	r := a.Switches()[q.ID]
	if r.Limitd {
		return call.Reply{}, errors.New("limitd answers already")
	}
	if q.Number <= max(r.Number, r.Next) || a.tx.Now < r.Until {
		return call.Reply{}, errors.New("another switch has begun; try again in a few seconds")
	}
	return a.storeSwitch(q.ID, switches.Record{Switch: r.Switch, Next: q.Number, Until: a.tx.Now + int64(switches.Accepting)})
}

// SetSwitch moves a switch, and ends its pause. Only the way back needs no pause.
func (a *Admin) SetSwitch(q *request.SetSwitch) (call.Reply, error) {
	r := a.Switches()[q.ID]
	next := switches.Switch{Number: q.Number, Limitd: q.Store == string(switches.Limitd)}
	switch {
	case string(next.Store()) != q.Store:
		return call.Reply{}, errors.New("the store is redis or limitd")
	case next == r.Switch:
		return data.OK, nil
	case switches.Later(r.Switch, next) != next:
		return call.Reply{}, errSwitchMoved
	case next.Limitd && !r.PausedFor(q.Number, a.tx.Now):
		return call.Reply{}, errSwitchMoved
	}
	return a.storeSwitch(q.ID, switches.Record{Switch: next})
}

// Fence begins each transaction that copies keys from Redis. It aborts that with a conflict if the copy's pause is over,
// or if limitd knows a later position or pause than the import did when it began.
func (a *Admin) Fence(q *request.Fence) (call.Reply, error) {
	r := a.Switches()[q.ID]
	var open bool
	switch q.State {
	case request.FencePaused:
		open = r.PausedFor(q.Number, a.tx.Now)
	case request.FenceRedis:
		known := switches.Switch{Number: q.Number}
		open = switches.Later(r.Switch, known) == known && a.tx.Now >= r.Until
	default:
		return call.Reply{}, errors.New("the state is paused or redis")
	}
	if !open {
		return call.Reply{}, errSwitchMoved
	}
	return data.OK, nil
}
