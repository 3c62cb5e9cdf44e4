package forward

import "time"

// outageAfter is how long a node goes on expecting a leader, unless its calls may wait longer.
// It covers an ordinary election, and equals the proxy's default timeout.
const outageAfter = 2500 * time.Millisecond

// InOutage reports whether a batch should fail at once, because no leader is likely to come. If each
// call waited for its error, an application that fails open would run out of workers. a may be nil.
func (s *Sender) InOutage(a *Attempt) bool {
	patience := max(outageAfter, s.cfg.RequestTimeout, s.cfg.LeaderWait)
	if a != nil && a.Last {
		patience = 0 // the proxy has done the waiting
	}
	return s.node.Leaderless() > patience
}
