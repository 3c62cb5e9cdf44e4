package policy

import "math/bits"

// million is the denominator of fractions. Integers keep thresholds exact.
const million = 1_000_000

// Penalty is a key's progress through the durations of block or gaps.
type Penalty struct {
	Count int64 // pauses imposed so far
	Until int64 // end of the latest
}

// Next imposes the next pause at now. The last duration repeats.
func (p Penalty) Next(durations []int64, now int64) Penalty {
	return Penalty{p.Count + 1, now + durations[min(p.Count, int64(len(durations)-1))]}
}

// Ratio is a rule's failure_ratio.
type Ratio struct {
	Over   int64 // in millionths
	Window int64
	Min    int64
}

// Outcomes counts the outcomes of a tenth of the window. They are dropped together, so
// each counts for 1 to 1.1 windows.
type Outcomes struct{ Expiry, Total, Failed int64 }

// Record adds an outcome to a history, oldest first, and drops what has expired.
func (r Ratio) Record(history []Outcomes, failed bool, now int64) []Outcomes {
	for len(history) > 0 && history[0].Expiry <= now {
		history = history[1:]
	}
	if n := len(history); n == 0 || history[n-1].Expiry < now+r.Window {
		history = append(history, Outcomes{Expiry: now + r.Window + r.Window/10})
	}
	last := &history[len(history)-1]
	if last.Total++; failed {
		last.Failed++
	}
	return history
}

// Wait returns how long the ratio stays exceeded without further outcomes; 0 if it is not.
func (r Ratio) Wait(history []Outcomes, now int64) (wait int64) {
	var total, failed int64
	for _, o := range history {
		total, failed = total+o.Total, failed+o.Failed
	}
	for _, o := range history {
		if o.Expiry > now && (total < r.Min || failed <= scale(total, r.Over)) {
			break
		}
		total, failed, wait = total-o.Total, failed-o.Failed, max(0, o.Expiry-now)
	}
	return wait
}

// scale multiplies n by a fraction of at most one, given in millionths, and rounds down.
func scale(n, fraction int64) int64 {
	hi, lo := bits.Mul64(uint64(n), uint64(fraction))
	q, _ := bits.Div64(hi, lo, million)
	return int64(q)
}
