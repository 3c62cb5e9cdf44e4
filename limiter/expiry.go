package limiter

import "time"

const (
	// settlementGrace is how long a new leader charges no hold, because their settlements may be
	// queued at gateways and in applications.
	settlementGrace = 10 * time.Second
	// expiryPause is the time between two scans for due holds.
	expiryPause = time.Second
	// A scan walks the whole table, so it rests this many times as long as each page took to read.
	expiryRest = 30
)

// watchHolds charges the holds that nobody has settled under on_expiry = "charge", until Close.
func (l *Limiter) watchHolds() {
	defer l.stopped.Done()
	var scan holdScan
	for pause := time.Duration(0); ; {
		select {
		case <-l.stop:
			return
		case <-time.After(pause):
		}
		now, leased := l.node.Touch()
		if leased && l.node.Leading() {
			pause = scan.step(l, now)
		} else {
			scan, pause = holdScan{}, expiryPause
		}
	}
}

// holdScan is the progress of a leader's search for due holds.
type holdScan struct {
	since  int64 // the cluster time from which this node has led
	cursor uint64

	// Scans rest while there can be no such hold: the last scan found none, and its document makes none.
	version int64 // of that document
	needed  bool  // the scan found one, or the document makes them
}

// step charges one page, and returns how long to wait before the next.
func (s *holdScan) step(l *Limiter, now int64) time.Duration {
	if s.since == 0 {
		s.since = now
	}
	if now-s.since < int64(settlementGrace) {
		return expiryPause
	}
	if s.cursor == 0 {
		doc, version := l.engine.Policies()
		if version == s.version && !s.needed {
			return expiryPause
		}
		s.version, s.needed = version, doc.ChargesHolds
	}
	began := time.Now()
	page := l.engine.DueHolds(s.cursor, now)
	rest := expiryRest * time.Since(began)
	s.cursor = page.Cursor
	s.needed = s.needed || page.Unsettled > 0
	l.chargeHolds(page.Calls)
	if s.cursor == 0 {
		return max(rest, expiryPause)
	}
	return rest
}

// chargeHolds leaves a hold that it cannot charge to the next scan.
func (l *Limiter) chargeHolds(calls []Call) {
	l.answer(&Chunk{Calls: calls})
	for _, c := range calls {
		if c.Status == OK {
			l.stats.chargedOnExpiry.Add(uint64(c.Body.Reply.Int))
		}
	}
}
