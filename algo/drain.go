package algo

import (
	"encoding/binary"
	"errors"
)

// CheckPause says whether [Limit.Pause] works on l.
func (l *Limit) CheckPause() error {
	switch {
	case l.Algorithm != GCRA && l.Algorithm != Token:
		return errors.New("only a gcra or token limit can pause, as in 50/1s")
	case l.Interval*l.Burst > maxUnits/2:
		return errors.New("this limit cannot pause, because its burst takes over 36 years to refill")
	}
	return nil
}

// Pause sets e to the effect after which the bucket's next unit is due in span ns, at most
// 2^59. There is none if the unit is due that late already.
func (l *Limit) Pause(e *Effect, s State, q Request, span int64, buf []byte) {
	var v Verdict
	q.Cost = 1
	l.Apply(&v, &Effect{}, s, &q, buf)
	if v.RetryAfter >= span || v.RetryAfter == Never {
		return
	}
	// A charge converts a state of another rate and keeps the ledger whole. Charge enough
	// units to pass the end, and take back the excess.
	var one Effect
	l.Force(&Verdict{}, &one, s, q, buf)
	if one.Op == None {
		return
	}
	before := one.Expiry - l.Interval
	tat := max(before, q.Now+span+l.Interval*(l.Burst-1))
	q.Cost = max(1, ceilDiv(tat-before, l.Interval))
	l.Force(&Verdict{}, e, s, q, buf)
	if e.Expiry > tat {
		e.Expiry = tat
		binary.LittleEndian.PutUint64(e.State, uint64(tat))
	}
}
