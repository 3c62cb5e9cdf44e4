package engine

import (
	"time"

	"github.com/hashicorp/raft"

	"limitd/fsm"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/document"
)

// Offline runs the leader's rounds on a private table, at times that its caller chooses.
// It is not safe for concurrent use.
type Offline struct {
	r     *Round
	f     *fsm.FSM
	entry raft.Log
}

// NewOffline returns an empty limiter without a cluster.
func NewOffline(cfg Config, compiler document.Compiler) *Offline {
	e := New(cfg, fsm.New(nil), compiler)
	return &Offline{r: e.NewRound(), f: e.f}
}

// Do decides a valid call at a time in ns since 1970. Time never goes back.
func (o *Offline) Do(now int64, c *call.Call) {
	o.begin(now)
	o.decide(c)
}

func (o *Offline) begin(now int64) {
	const year = int64(365 * 24 * time.Hour) // an entry cannot advance time much further
	for t := o.f.Time(); t != 0 && now-t > year; t += year {
		o.apply(o.turn(t+year), nil)
	}
	o.r.beginOn(o.f, o.turn(max(now, o.r.tx.Now)))
	o.r.documents.Patience = document.UntilCompiled
}

func (o *Offline) turn(at int64) fsm.Turn {
	return fsm.Turn{Base: o.entry.Index, At: at, Version: fsm.ReadsEntry}
}

func (o *Offline) decide(c *call.Call) {
	call.Place(c, o.r.tx.Table)
	o.r.replied = 0
	o.r.decide(c)
	o.r.countUnrecorded()
	if effects := o.r.effects(); len(effects) > 0 {
		o.apply(o.r.tx.Turn, effects)
	}
}

func (o *Offline) apply(turn fsm.Turn, effects []fsm.Effect) {
	o.entry.Index++
	o.entry.Data = fsm.AppendEntry(o.entry.Data[:0], turn, effects)
	o.f.Apply(&o.entry)
	if o.entry.Index%256 == 0 {
		o.f.Sweep(1024)
	}
}
