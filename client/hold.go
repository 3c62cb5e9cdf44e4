package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

var (
	// ErrHoldLost means that a hold has expired or was settled, so others may be using its units.
	ErrHoldLost = errors.New("limitd: the hold has expired or was settled")
	// ErrHoldEnded means that a report or a stream came after the hold's commit or cancel.
	ErrHoldEnded = errors.New("limitd: the hold has ended, so this has no effect; to keep a hold until a stream ends, use Hold.Stream")
)

// Hold is a cost that is set aside. End it with Commit or Cancel. The first of them counts, so
// Cancel can be deferred. Both ignore the cancellation of their context, because work that was
// interrupted must be settled too.
type Hold struct {
	Decision
	c         *Client
	request   Request
	ttl       time.Duration // with sent, constant once work is set
	sent      time.Time     // no later than the start of the ttl
	impatient bool          // its request has a fallback
	served    bool          // the middleware has taken it
	judged    bool          // by MiddlewareOptions.Settle
	outer     *Hold         // of the same HTTP request

	sending sync.Mutex // held during settle

	mu       sync.Mutex
	state    holdState
	work     context.Context // nil until the hold is renewed
	end      func()          // ends that, and the renewals
	report   report
	stream   *stream
	first    *settlement // later ones repeat it
	delivery delivery    // of first
	catchUp  func()      // ends work if its parent has ended, which a goroutine can see first
}

// Reserve holds the request's cost for ttl. A denial is a *DeniedError. If ctx ends first, or no answer
// comes, the client makes sure that nothing stays held, unless the request has its own ID.
func (c *Client) Reserve(ctx context.Context, r Request, ttl time.Duration) (*Hold, error) {
	return c.reserve(ctx, r, mode{hold: ttl}, false)
}

// reserve returns a hold. If it is to be renewed or has waited, at most a third of its ttl has passed.
func (c *Client) reserve(ctx context.Context, r Request, m mode, renews bool) (_ *Hold, err error) {
	var d Decision
	defer func() {
		if _, denied := err.(*DeniedError); denied {
			c.calls.add(ctx, m, &d, nil)
		} else {
			c.calls.add(ctx, m, &d, err)
		}
	}()
	if m.hold < time.Millisecond {
		return nil, fmt.Errorf("limitd: the ttl %v is less than 1ms", m.hold)
	}
	c.settler.reserving.Add(1)
	defer c.settler.reserving.Add(-1)
	d, sent, err := c.admit(ctx, r, m)
	if err != nil {
		return nil, err
	}
	if !d.Allowed {
		return nil, &DeniedError{d}
	}
	h := &Hold{Decision: d, c: c, request: r, ttl: m.hold, sent: sent, impatient: r.Fallback != nil, end: func() {}}
	if (renews || r.MaxWait > 0) && c.now().Sub(sent) > h.ttl/3 { // after retries or a wait, the answer may be an old one
		err = h.Renew(ctx, h.ttl)
	}
	if err == nil && (r.ID == "" || m.scoped) && h.stored() {
		err = ctx.Err()
		if c.closing.Load() {
			err = ErrClosed
		}
	}
	if err == nil {
		if m.scoped {
			c.settler.trackWork(h, true)
		}
		return h, nil
	}
	if r.ID == "" {
		c.abandon(h.ID)
	}
	return nil, err
}

// stored reports whether the cluster knows the hold.
func (d *Decision) stored() bool { return d.Reason != ReasonDegraded && d.Reason != ReasonFallback }

// CommitOption reports what the work cost or how it ended.
type CommitOption struct {
	args     []any
	outcome  Settlement
	negative bool
}

// report is what the work has said so far.
type report struct {
	costs   []any
	outcome Settlement
}

// Cost is the actual cost, which may be 0 or more than was held.
func Cost(n int64) CommitOption { return CommitOption{args: []any{"COST", n}, negative: n < 0} }

// Costs are the actual costs of each of Request.Limits.
func Costs(each ...int64) CommitOption {
	args := []any{"COSTS"}
	for _, n := range each {
		args = append(args, n)
	}
	return CommitOption{args: args, negative: len(each) > 0 && slices.Min(each) < 0}
}

// CostOf is the actual value of a policy's cost attribute.
func CostOf(attribute string, n int64) CommitOption {
	return CommitOption{args: []any{fmt.Sprintf("%s=%d", attribute, n)}, negative: n < 0}
}

// Outcome tells a policy whether the work succeeded.
func Outcome(ok bool) CommitOption {
	if ok {
		return CommitOption{outcome: SettleOK}
	}
	return CommitOption{outcome: SettleFail}
}

// Report sets what a commit charges. Its costs replace the estimate or earlier costs, and its outcome an earlier outcome.
// It returns ErrHoldEnded once the hold has been committed or cancelled, or ErrHoldLost if its loss caused that.
func (h *Hold) Report(options ...CommitOption) error {
	r := h.share(options, h.currentState().ended())
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.state == holdOverdue {
		return ErrHoldLost
	}
	if h.state.ended() {
		return ErrHoldEnded
	}
	h.report = r.over(h.report)
	return nil
}

// share reads options, and gives their outcome to the outer holds of the HTTP request.
// If they come too late for this hold, only a failure does.
func (h *Hold) share(options []CommitOption, late bool) (r report) {
	for _, o := range options {
		r.costs, r.outcome = append(r.costs, o.args...), cmp.Or(o.outcome, r.outcome)
	}
	if h.served && slices.ContainsFunc(options, func(o CommitOption) bool { return o.negative }) {
		r.outcome = SettleFail
	}
	if h.outer != nil && (r.outcome == SettleFail || r.outcome == SettleOK && !late) {
		h.outer.Report(Outcome(r.outcome == SettleOK)) // which may have ended
	}
	return r
}

func (r report) over(earlier report) report {
	if r.costs == nil {
		r.costs = earlier.costs
	}
	return report{r.costs, cmp.Or(r.outcome, earlier.outcome)}
}

// settlement reports whether the hold has been committed or cancelled, and whether another commit can still replace a refused one.
func (h *Hold) settlement() (ended, refused bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.state.ended(), h.delivery == deliveryRefused
}

func (h *Hold) reported() report {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.report
}

// Commit ends the hold and charges its cost. After ErrUnavailable, the client keeps sending the commit in
// the background, and so does any further Commit or Cancel. If the cluster refuses the options, the work was
// still done, so a later Cancel commits the estimate.
func (h *Hold) Commit(ctx context.Context, options ...CommitOption) error {
	if h.currentState() == holdOverdue {
		return ErrHoldLost
	}
	return h.settle(context.WithoutCancel(ctx), h.commitOf(options, false))
}

// Cancel ends the hold and charges nothing. It returns an error and has no effect while the hold has a [Hold.Stream].
func (h *Hold) Cancel(ctx context.Context) error {
	h.mu.Lock()
	streaming := h.stream != nil && !h.state.ended()
	h.mu.Unlock()
	if streaming {
		return errors.New("limitd: the hold's stream will settle it, so it is not cancelled")
	}
	return h.settle(context.WithoutCancel(ctx), nil)
}

// commitOf returns the command that commits the hold. Interrupted work without an outcome has failed,
// and so has work that commits before Settle can judge it.
func (h *Hold) commitOf(options []CommitOption, interrupted bool) []any {
	ended, refused := h.settlement()
	r := h.share(options, ended && !refused)
	if h.judged && !ended { // keep the outcome, in case the cluster refuses this commit
		outcome := cmp.Or(r.outcome, h.reported().outcome, SettleFail)
		h.Report(Outcome(outcome == SettleOK))
	}
	return h.commitWith(r, interrupted || h.judged)
}

func (h *Hold) commitWith(last report, interrupted bool) []any {
	r, policy := last.over(h.reported()), h.request.Policy != ""
	if interrupted && policy {
		r.outcome = cmp.Or(r.outcome, SettleFail)
	}
	args := slices.Concat([]any{"RL.COMMIT", h.ID}, r.costs)
	if r.outcome != "" && (policy || !h.served) { // a handler need not know its kind of limit
		args = append(args, "OUTCOME", string(r.outcome))
	}
	return args
}

// settlementOf ends the hold's work, and returns what to send for a commit, or for a cancel if that is nil.
// It reports whether the settlement is new.
func (h *Hold) settlementOf(commit []any) (*settlement, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state = h.state.end()
	h.end()
	if h.first != nil && (h.delivery == deliveryQueued || h.first.done.Load()) {
		return h.first, false
	}
	if commit == nil && h.first != nil && h.first.commits() {
		commit = h.first.args
		if h.delivery == deliveryRefused {
			commit = h.first.instead
		}
	}
	s := &settlement{args: commit}
	if commit == nil {
		s.args = []any{"RL.CANCEL", h.ID}
		// Under on_expiry = "charge", a cancel matters after the ttl too. But by then, a caller's
		// own name may be a later attempt's.
		if h.request.ID != "" {
			s.until = h.c.now().Add(h.ttl)
		}
	} else {
		s.instead, s.subject = []any{"RL.COMMIT", h.ID}, h.request.subject()
		if h.request.Policy != "" && slices.Contains(commit[2:], "fail") {
			s.instead = append(s.instead, "OUTCOME", "fail")
		}
	}
	h.first = s
	return s, true
}

func (h *Hold) settle(ctx context.Context, commit []any) error {
	h.sending.Lock()
	defer h.sending.Unlock()
	s, isNew := h.settlementOf(commit)
	if !h.stored() || s.done.Load() {
		return nil
	}
	if isNew {
		h.c.settler.begin(s)
	}
	_, err := h.c.do(ctx, true, s.args...)
	if err == nil {
		s.done.Store(true)
	}
	if !isNew {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.delivery = deliveryAfter(s, err)
	switch h.delivery {
	case deliveryQueued:
		h.c.settleLater(s)
	case deliveryRefused:
		h.c.settler.end(s, nil)
	default:
		s.done.Store(true)
		h.c.settler.end(s, err)
	}
	return err
}

// Renew makes the hold expire ttl from now, or returns ErrHoldLost.
func (h *Hold) Renew(ctx context.Context, ttl time.Duration) error {
	if !h.stored() {
		return nil
	}
	sent := h.c.now()
	reply, err := h.c.do(ctx, true, "RL.RENEW", h.ID, millis(ttl))
	if err != nil {
		return err
	}
	if reply != int64(1) {
		return ErrHoldLost
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.work == nil { // renewals that begin later go on from here
		h.sent, h.ttl = sent, ttl
	}
	return nil
}

// Permit is a [Hold] that renews itself until its Context ends.
type Permit struct {
	*Hold
	ctx context.Context
}

// Context is the context for the work. It ends with that of Acquire, when the permit is settled,
// or with the cause ErrHoldLost when the permit could not be renewed within its ttl.
func (p *Permit) Context() context.Context { return p.ctx }

// Acquire is Reserve for work of unknown length, typically under a limit such as "concurrent:10".
// The permit is renewed every third of ttl. If the process dies it is free again within ttl;
// 10 s or more also outlasts an election.
func (c *Client) Acquire(ctx context.Context, r Request, ttl time.Duration) (*Permit, error) {
	return c.acquire(ctx, r, mode{hold: ttl}, true)
}

func (c *Client) acquire(ctx context.Context, r Request, m mode, bound bool) (*Permit, error) {
	h, err := c.reserve(ctx, r, m, true)
	if err != nil {
		return nil, err
	}
	return &Permit{h, h.startRenewing(ctx, bound)}, nil
}

// startRenewing renews the hold until it is settled, or if bound, until ctx ends. It returns the context
// for the work. Only its first call has an effect.
func (h *Hold) startRenewing(ctx context.Context, bound bool) context.Context {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.work != nil {
		return h.work
	}
	work, stop := context.WithCancelCause(ctx)
	caller := ctx
	h.catchUp = func() {
		if caller.Err() != nil {
			stop(context.Cause(caller))
		} else if end, ok := caller.Deadline(); ok && !time.Now().Before(end) { // a socket's deadline can fire first
			stop(context.DeadlineExceeded)
		}
	}
	if !bound { // work that is told to stop still has its permit until it has
		ctx = context.WithoutCancel(ctx)
	}
	renewing, settled := context.WithCancel(ctx)
	h.work, h.end = work, func() { stop(nil); settled() }
	if h.stored() {
		go func() {
			err := h.keep(renewing, h.ttl)
			if errors.Is(err, ErrHoldLost) {
				h.lose()
			}
			stop(err)
			h.hurryIfLost()
			h.commitIfOverdue(renewing)
		}()
	}
	return work
}

// keep renews the hold, and returns why it stopped.
func (h *Hold) keep(ctx context.Context, ttl time.Duration) error {
	for renewed := h.sent; ; {
		if err := h.c.sleep(ctx, ttl/3-h.c.now().Sub(renewed)); err != nil {
			return err
		}
		sent := h.c.now()
		valid, cancel := context.WithTimeout(ctx, ttl-sent.Sub(renewed))
		err := h.Renew(valid, ttl)
		cancel()
		left := ttl - h.c.now().Sub(renewed)
		switch {
		case err == nil:
			renewed = sent
		case err == ErrHoldLost:
			return err
		case errors.Is(err, ErrUnavailable):
		case unanswered(err) && left > 0: // a refused login says nothing about the hold
			if err := h.c.sleep(ctx, min(left, loginRetry/4)); err != nil {
				return err
			}
		default:
			return fmt.Errorf("%w: %w", ErrHoldLost, err)
		}
	}
}
