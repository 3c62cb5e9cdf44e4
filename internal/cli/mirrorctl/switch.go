package mirrorctl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"limitd/internal/base/switches"
	"limitd/internal/cli/redisimport"
	"limitd/internal/proxy/mirror/board"
	"limitd/internal/request"
)

const (
	maxCopy       = time.Second
	confirmWithin = time.Second
	followWithin  = 2 * time.Second
)

// Options are those of a switch to limitd.
type Options struct {
	Exact []string // patterns of the keys to copy during the pause
	Cell  bool     // they are redis-cell's
	Force bool
}

// Result describes a switch.
type Result struct {
	Answering switches.Store `json:"answering"`
	Changed   bool           `json:"changed"`
	Proxies   int            `json:"proxies"`
	PauseMS   int64          `json:"pause_ms"`
	Exact     int            `json:"exact"`     // keys that match --exact
	Corrected int            `json:"corrected"` // keys that were written or deleted during the pause
	Warnings  []string       `json:"warnings"`
}

func (r *Result) warn(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// ToLimitd makes limitd answer. The one step that decides is limitd's own write of the switch. Before it, the
// pause expires by itself, and after it, the proxies learn the result from their probes.
func (s *Stores) ToLimitd(ctx context.Context, o Options) (*Result, error) {
	report, err := s.Status(ctx)
	if err != nil {
		return nil, err
	}
	v := &report.survey
	r := &Result{Answering: switches.Limitd, Changed: !v.Limitd, Proxies: len(v.proxies), Warnings: []string{}}
	if v.Limitd {
		return r, nil
	}
	if err := s.prepare(ctx, report, o, r); err != nil {
		return nil, fmt.Errorf("not switched: %w", err)
	}

	next := board.Position{ID: v.ID, Switch: switches.Switch{Number: v.nextNumber()}}
	if _, err := s.call(ctx, "RL.MIRROR", "PAUSE", v.ID, next.Number); err != nil {
		return nil, fmt.Errorf("not switched: %w", err)
	}
	began := time.Now()
	if err := s.pauseAndCopy(ctx, v, next.Number, o, r); err != nil {
		if s.setInLimitd(ctx, next) == nil { // no late copy can arrive now, so the pause may end early
			_ = s.board.Set(ctx, next)
		}
		return nil, fmt.Errorf("not switched, and you can try again: %w", err)
	}
	next.Limitd = true
	if err := s.setInLimitd(ctx, next); err != nil {
		return nil, fmt.Errorf("limitd has not confirmed the switch; limitd mirror status says which store answers: %w", err)
	}
	_ = s.board.Set(ctx, next) // otherwise the proxies do it
	r.PauseMS = time.Since(began).Milliseconds()
	s.awaitFollowers(ctx, next.Number, r)
	return r, nil
}

func (s *Stores) setInLimitd(ctx context.Context, p board.Position) error {
	_, err := s.call(ctx, "RL.MIRROR", "SET", p.ID, p.Number, string(p.Store()))
	return err
}

// prepare weighs the objections, and rehearses the copy.
func (s *Stores) prepare(ctx context.Context, report *Report, o Options, r *Result) error {
	var reasons []string
	for _, each := range report.Objections {
		if each.Weight == Warning || (each.Weight == NeedsForce && o.Force) {
			r.warn("%s", each.Text)
		} else {
			reasons = append(reasons, fmt.Sprintf("%s (%s)", each.Text, each.Weight))
		}
	}
	if len(reasons) > 0 {
		return errors.New(strings.Join(reasons, "; "))
	}
	if _, throttles := report.Rows["CL.THROTTLE"]; throttles && len(o.Exact) > 0 && !o.Cell {
		return errors.New("the clients use CL.THROTTLE, so --exact needs --redis-cell")
	}
	v := &report.survey
	if err := s.setInLimitd(ctx, v.Position); err != nil { // limitd may have been dead during the way back
		return err
	}
	var took time.Duration
	for range 2 { // the first copy leaves less to do
		began := time.Now()
		unmatched, err := s.copyExact(ctx, v, o, v.fence(v.Number, request.FenceRedis), r)
		took = time.Since(began)
		switch {
		case err != nil:
			return err
		case len(unmatched) > 0 && !o.Force:
			return fmt.Errorf("no key in Redis matches --exact %q; check the pattern, or pass --force if it is right", unmatched)
		case took <= maxCopy:
			return nil
		}
	}
	return fmt.Errorf("finding and copying the %d keys of --exact takes %v, and the pause allows %v; choose fewer keys, run this nearer to both stores, or leave --exact out",
		r.Exact, took.Round(time.Millisecond), maxCopy)
}

// copyExact makes the keys of --exact what they are in Redis, in each database that the clients use. It
// returns the patterns that match nothing.
func (s *Stores) copyExact(ctx context.Context, v *survey, o Options, fence []any, r *Result) ([]string, error) {
	if len(o.Exact) == 0 {
		return nil, nil
	}
	unmatched := slices.Clone(o.Exact)
	r.Exact, r.Corrected = 0, 0
	for _, db := range v.databases() {
		source := s.source
		source.DB = db
		copied, err := redisimport.Run(ctx, redisimport.Options{
			Source: source, Target: s.limitd, DB: db, Match: o.Exact, Cell: o.Cell, Replace: true, Prune: true, KeysOnly: true, Fence: fence,
		})
		if err != nil {
			return nil, err
		}
		if copied.Skipped > 0 {
			return nil, fmt.Errorf("%d keys of --exact cannot be copied, such as %.200q: %s", copied.Skipped, copied.Reasons[0].Keys[0], copied.Reasons[0].Reason)
		}
		r.Exact += copied.Matched
		r.Corrected += copied.Copied + copied.Replaced + copied.Deleted
		unmatched = slices.DeleteFunc(unmatched, func(pattern string) bool { return !slices.Contains(copied.Unmatched, pattern) })
	}
	return unmatched, nil
}

func (s *Stores) pauseAndCopy(ctx context.Context, v *survey, number int64, o Options, r *Result) error {
	ctx, cancel := context.WithTimeout(ctx, switches.Accepting)
	defer cancel()
	if err := s.pause(ctx, number); err != nil {
		return err
	}
	_, err := s.copyExact(ctx, v, o, v.fence(number, request.FencePaused), r)
	if ctx.Err() != nil || errors.Is(err, redisimport.ErrFenced) {
		return errors.New("the pause has ended before the copy")
	}
	return err
}

// pause begins the proxies' pause, and waits for their confirmations.
func (s *Stores) pause(ctx context.Context, number int64) error {
	if err := s.board.Pause(ctx, number); err != nil {
		return s.redisError(err)
	}
	late, err := s.await(ctx, confirmWithin, func(p board.Proxy) bool { return p.Paused == number })
	if len(late) > 0 {
		return fmt.Errorf("%d proxies have not confirmed the pause, such as %s, which last had %d open batches or transactions and %d queued calls; a dead proxy counts for %v",
			len(late), late[0].Name, late[0].Open, late[0].Queued, board.Gone)
	}
	return err
}

// await waits until a condition holds for each proxy, and returns those for which it does not.
func (s *Stores) await(ctx context.Context, within time.Duration, done func(board.Proxy) bool) ([]board.Proxy, error) {
	for end := time.Now().Add(within); ; time.Sleep(10 * time.Millisecond) {
		all, err := s.board.Proxies(ctx)
		if err != nil {
			return nil, s.redisError(err)
		}
		if len(all) == 0 {
			return nil, errors.New(noProxies)
		}
		late := slices.DeleteFunc(all, done)
		if len(late) == 0 || time.Now().After(end) {
			return late, nil
		}
	}
}

func (s *Stores) awaitFollowers(ctx context.Context, number int64, r *Result) {
	late, err := s.await(ctx, followWithin, func(p board.Proxy) bool { return p.Switch.Number >= number })
	if err != nil {
		r.warn("%v", err)
	}
	for _, p := range late {
		r.warn("the proxy %s has not reported the switch; it follows as soon as it reaches either store", p.Name)
	}
}

// ToRedis makes Redis answer. It needs neither limitd nor any proxy's confirmation.
func (s *Stores) ToRedis(ctx context.Context) (*Result, error) {
	v, err := s.checkedSurvey(ctx)
	if err != nil {
		return nil, fmt.Errorf("not switched: %w", err)
	}
	r := &Result{Answering: switches.Redis, Changed: v.Limitd, Proxies: len(v.proxies), Warnings: []string{}}
	next := board.Position{ID: v.ID, Switch: switches.Switch{Number: v.nextNumber()}}
	if v.Limitd && len(v.proxies) > 0 {
		began := time.Now()
		if err := s.pause(ctx, next.Number); err != nil {
			r.warn("the last calls may be missing in Redis: %v", err)
		}
		r.PauseMS = time.Since(began).Milliseconds()
	}
	// This is written even if Redis seems to answer, to outrank a switch that only limitd knows.
	if err := s.board.Set(ctx, next); err != nil {
		return nil, s.redisError(err)
	}
	s.awaitFollowers(ctx, next.Number, r)
	if err := s.setInLimitd(ctx, next); err != nil {
		r.warn("only Redis has recorded the switch, which is enough while it keeps its keys; run this again when limitd is back: %v", err)
	}
	return r, nil
}
