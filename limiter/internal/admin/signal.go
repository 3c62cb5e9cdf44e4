package admin

import (
	"fmt"

	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/internal/store/data"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/record"
	"limitd/limiter/internal/state"
)

// MaxSignals bounds the signals that have a stored load.
const MaxSignals = 10_000

// Signal stores a signal's load, and adjusts the adaptive limits that follow the signal.
func (a *Admin) Signal(q *request.Signal) (call.Reply, error) {
	if !policy.ValidName(q.Name) {
		return call.Reply{}, fmt.Errorf("%.64q is not a valid name for a signal; %s", q.Name, policy.NameRule)
	}
	s, err := policy.ParseSignal(q.Values)
	if err != nil {
		return call.Reply{}, err
	}
	if s.Load >= 0 {
		if err := a.storeLoad(q.Name, s.Load); err != nil {
			return call.Reply{}, err
		}
	}
	doc, err := a.documents.Usable()
	if err != nil {
		return call.Reply{}, err
	}
	for _, r := range doc.Adaptive[q.Name] {
		if err := a.rules.Adapt(r, s); err != nil {
			return call.Reply{}, err
		}
	}
	return data.OK, nil
}

func (a *Admin) storeLoad(name string, load int64) error {
	k := a.tx.Key(record.SystemSpace, []byte(name))
	if last, _ := state.Load(a.tx, k, record.SignalSubkey, record.DecodeSignal); last.At == 0 {
		a.tx.Pending.Signals++
		if a.tx.Table.Count(record.SignalSubkey)+a.tx.Pending.Signals > MaxSignals {
			return fmt.Errorf("there are already %d signals; each expires an hour after its last report", MaxSignals)
		}
	}
	value := record.Signal{Load: load, At: a.tx.Now}.Append(nil)
	return a.tx.Store(state.Admin, k, record.SignalSubkey, value, a.tx.Now+policy.SignalTTL)
}
