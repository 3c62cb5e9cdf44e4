package limiter

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"limitd/limiter/internal/call"
	"limitd/limiter/internal/forward"
	"limitd/limiter/internal/regional"
)

// A non-voter sends the reports of its local admissions to the leader in numbered batches, several
// at a time. After any failure it sends all unacknowledged ones again; the leader skips what it has.

const (
	reportPause   = 5 * time.Millisecond  // between requests
	reportBackoff = 40 * time.Millisecond // after an error
	maxReporting  = 64                    // requests in flight
	reportsOnStop = 5 * time.Second       // how long Close waits for a leader to take the backlog
)

// RegionalStats describe the checks of regional policies at a non-voter.
type RegionalStats = regional.RegionalStats

// ForwardCauses names the elements of [RegionalStats.Forwarded].
var ForwardCauses = regional.CauseNames

type reporter struct {
	*regional.Backlog
	added   chan struct{}
	refused rate.Sometimes

	mu    sync.Mutex
	acked chan struct{} // closed and replaced after each acknowledgement
}

// startReports makes the backlog, if the router can be a non-voter.
func (l *Limiter) startReports() {
	if !l.node.MayBeNonVoter {
		return
	}
	r := &l.reports
	r.added, r.acked = make(chan struct{}, 1), make(chan struct{})
	r.refused.Interval = time.Minute
	r.Backlog = regional.NewBacklog(regional.BacklogConfig{
		Stream: fmt.Sprintf("%s %016x", l.cfg.Node, rand.Uint64()), MaxAge: l.cfg.MaxReportAge, NonVoter: l.node.NonVoter, Now: l.clock.Now,
		Paused: l.node.LosingQuorum,
		Added: func() {
			select {
			case r.added <- struct{}{}:
			default:
			}
		},
	})
	l.node.OnLosingQuorum(func(timeout time.Duration) { l.awaitReport(r.Last(), timeout) })
	l.stopped.Go(l.runReports)
}

func (l *Limiter) runReports() {
	type result struct {
		attempt  int
		recorded bool
	}
	var sent uint64
	attempt, inFlight, results := 0, 0, make(chan result, maxReporting)
	take := func(r result) {
		inFlight--
		if !r.recorded && r.attempt == attempt { // the requests behind it are lost too
			sent, attempt = 0, attempt+1
		}
	}
	for ; ; time.Sleep(reportPause) {
		for len(results) > 0 {
			take(<-results)
		}
		select {
		case <-l.stop:
			return
		default:
		}
		calls, last := l.reports.Batches(sent)
		if len(calls) > 0 && inFlight < maxReporting {
			sent, inFlight = last, inFlight+1
			began := make(chan struct{}) // so that the pause keeps requests in order on a busy machine too
			go func(attempt int) {
				close(began)
				results <- result{attempt, l.sendReports(calls, last)}
			}(attempt)
			<-began
			continue
		}
		select {
		case <-l.stop:
		case <-l.reports.added:
		case r := <-results:
			take(r)
		}
	}
}

// sendReports reports whether the leader has recorded the reports up to last.
func (l *Limiter) sendReports(calls []Call, last uint64) bool {
	var batch forward.Batch
	r, recorded := &l.reports, uint64(0)
	l.sender.Submit(forward.Client{Batch: &batch}, calls, l.clock.After(l.cfg.RequestTimeout))
	for i := range calls {
		c := &calls[i]
		if c.Status == OK {
			recorded = max(recorded, uint64(c.Body.Reply.Int))
		} else if !call.Undecided(c.Status) && l.cfg.Log != nil {
			r.refused.Do(func() { l.cfg.Log.Error("the leader refuses this node's regional reports", "error", c.ErrorText()) })
		}
	}
	if recorded == 0 { // an error, rather than a batch out of order
		time.Sleep(reportBackoff)
	}
	r.Acknowledge(recorded, batch.Index())
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.acked)
	r.acked = make(chan struct{})
	return recorded >= last
}

// awaitReport waits at most d until the leader has committed the reports up to a number.
func (l *Limiter) awaitReport(number uint64, d time.Duration) bool {
	r := &l.reports
	if number == 0 || r.Acknowledged(number) {
		return true
	}
	timeout := time.NewTimer(d)
	defer timeout.Stop()
	for {
		r.mu.Lock()
		acked := r.acked
		r.mu.Unlock()
		if r.Acknowledged(number) {
			return true
		}
		select {
		case <-acked:
		case <-timeout.C:
			return false
		case <-l.stop:
			return false
		}
	}
}

// followReports holds calls back until the leader has the reports that concern them. Unless it
// returns OK, that is their answer.
func (l *Limiter) followReports(calls []Call, timeout time.Duration) Status {
	if l.reports.Backlog == nil {
		return OK
	}
	_, leased := l.node.Touch()
	number := l.reports.Forwarding(calls, l.docs.Current(), leased)
	if number == 0 || l.reports.Acknowledged(number) {
		return OK
	}
	if l.node.CutOff() {
		return ClusterDown
	}
	if l.awaitReport(number, timeout) {
		return OK
	}
	return TryAgain
}

// endReports ends local admissions, and waits for the leader to take their reports.
func (l *Limiter) endReports() {
	if l.reports.Backlog == nil || l.awaitReport(l.reports.Close(), reportsOnStop) || l.cfg.Log == nil {
		return
	}
	checks, units := l.reports.Unacknowledged()
	l.cfg.Log.Error("stopping with regional admissions that no leader has confirmed; they may be missing from the totals", "checks", checks, "units", units)
}

// awaitNonVoters keeps a stopping voter's rounds running while non-voters may need them.
func (l *Limiter) awaitNonVoters() {
	if doc := l.docs.Current(); doc != nil && doc.HasRegional {
		l.node.AwaitNonVoters()
	}
}

func (l *Limiter) regionalStats() RegionalStats {
	if l.reports.Backlog == nil {
		return RegionalStats{}
	}
	return l.reports.Stats(l.f.Applied())
}
