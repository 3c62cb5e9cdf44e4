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
	confirmWithin = time.Second
	followWithin  = 2 * time.Second
	compareWithin = 20 * time.Second // after the way back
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
	Corrected int            `json:"corrected"` // keys that were written during the pause
	Deleted   int            `json:"deleted"`
	Repaired  int            `json:"repaired"`  // keys that lacked a TTL only in limitd
	Databases []int          `json:"databases"` // that --exact has covered
	Warnings  []string       `json:"warnings"`
}

func (r *Result) warn(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// ToLimitd makes limitd answer. The one step that decides is limitd's own write of the switch. Before it, the
// pause expires by itself, and after it, the proxies learn the result from their probes.
func (s *Stores) ToLimitd(ctx context.Context, o Options) (*Result, error) {
	report, err := s.status(ctx, o.Exact)
	if err != nil {
		return nil, err
	}
	v := &report.survey
	r := &Result{Answering: switches.Limitd, Changed: !v.Limitd, Proxies: len(v.proxies), Warnings: []string{}}
	if v.Limitd {
		return r, nil
	}
	keys := s.newExact(ctx, v, o)
	if err := s.prepare(ctx, report, keys, o.Force, r); err != nil {
		return nil, fmt.Errorf("not switched: %w", err)
	}

	number := v.nextNumber()
	if _, err := s.call(ctx, "RL.MIRROR", "PAUSE", v.ID, number); err != nil {
		return nil, fmt.Errorf("not switched: %w", err)
	}
	began := time.Now()
	if err := s.pauseAndCopy(ctx, v, number, keys, r); err != nil {
		stay := board.Position{ID: v.ID, Switch: switches.Switch{Number: number}, Incomplete: v.Incomplete, Trusted: v.trustsRedis()}
		if s.setInLimitd(ctx, stay) == nil { // no late copy can arrive now, so the pause may end early
			_ = s.board.Set(ctx, stay)
		}
		return nil, fmt.Errorf("not switched, and you can try again: %w", err)
	}
	next := board.Position{ID: v.ID, Switch: switches.Switch{Number: number, Limitd: true}, Proxies: len(v.proxies), Incomplete: v.Incomplete}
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

// prepare weighs the objections, repairs TTLs, and rehearses the copy.
func (s *Stores) prepare(ctx context.Context, report *Report, keys *exact, force bool, r *Result) error {
	if !slices.ContainsFunc(report.Objections, func(each Objection) bool { return each.Weight == Blocks }) {
		if err := keys.check(ctx, report); err != nil {
			return err
		}
	}
	var reasons []string
	for _, each := range report.Objections {
		if each.Weight == Warning || (each.Weight == NeedsForce && force) {
			r.warn("%s", each.Text)
		} else {
			reasons = append(reasons, fmt.Sprintf("%s (%s)", each.Text, each.Weight))
		}
	}
	if len(reasons) > 0 {
		return errors.New(strings.Join(reasons, "; "))
	}
	if report.throttles() && len(keys.Match) > 0 && !keys.Cell {
		return errors.New("the clients use CL.THROTTLE, so --exact needs --redis-cell")
	}
	v := &report.survey
	if err := s.setInLimitd(ctx, v.Position); err != nil { // limitd may have been dead during the way back
		return err
	}
	fence := v.fence(v.Number, request.FenceRedis)
	repaired, err := s.repairTTLs(ctx, report, fence)
	if err != nil {
		return err
	}
	r.Repaired = repaired
	return keys.rehearse(ctx, fence)
}

func (s *Stores) pauseAndCopy(ctx context.Context, v *survey, number int64, keys *exact, r *Result) error {
	ctx, cancel := context.WithTimeout(ctx, switches.Accepting)
	defer cancel()
	if err := s.pause(ctx, number); err != nil {
		return err
	}
	copied, err := keys.copy(ctx, number, v.fence(number, request.FencePaused))
	r.Exact = copied.Matched
	r.Corrected = copied.Copied
	r.Deleted = copied.Deleted
	r.Databases = keys.databases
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
func (s *Stores) ToRedis(ctx context.Context, force bool) (*Result, error) {
	v, err := s.checkedSurvey(ctx)
	if err != nil && !errors.Is(err, board.ErrReport) {
		return nil, fmt.Errorf("not switched: %w", err)
	}
	if err == nil && v.isFinished() && !force {
		return nil, errors.New("not switched: no proxy has reported for 10 s, and only those with --mirror would go back. If they are restarting, or to prepare another move, pass --force")
	}
	r := &Result{Answering: switches.Redis, Changed: v.Limitd, Proxies: len(v.proxies), Warnings: []string{}}
	next := board.Position{ID: v.ID, Switch: switches.Switch{Number: v.nextNumber()}}
	if accepts := force && !v.Limitd; accepts {
		next.Trusted = true
	} else {
		next.Incomplete = v.Incomplete
		next.Trusted = v.Trusted || s.hasNeverSwitched(ctx, v)
	}
	if v.Limitd && len(v.proxies) > 0 {
		began := time.Now()
		if err := s.pause(ctx, next.Number); err != nil {
			r.warn("some calls were still under way, as is usual while limitd is down; Redis may lack those")
		}
		r.PauseMS = time.Since(began).Milliseconds()
	}
	// This is written even if Redis seems to answer, to outrank a switch that only limitd knows.
	if err := s.board.Set(ctx, next); err != nil {
		return nil, s.redisError(err)
	}
	s.awaitFollowers(ctx, next.Number, r)
	err = s.setInLimitd(ctx, next)
	if err != nil {
		r.warn("only Redis has recorded the switch, which is enough while it keeps its keys; run this again without --force when limitd is back: %v", err)
	}
	if next.Trusted && !v.trustsRedis() {
		r.warn("the counts of Redis are accepted, so an import or --exact now overwrites and deletes those of limitd")
	}
	if next.Trusted && v.Incomplete {
		r.warn("%s, so the next import loses the counts that only limitd has", redisimport.AdviseOnRedis(true))
	}
	if v.Limitd && !v.isFinished() {
		s.warnOfLosses(ctx, v, err == nil, r)
	}
	return r, nil
}

// hasNeverSwitched needs limitd's word, because an emptied Redis knows of no switch either.
func (s *Stores) hasNeverSwitched(ctx context.Context, v survey) bool {
	if v.Number != 0 {
		return false
	}
	err := s.addLimitd(ctx, &v)
	return err == nil && v.Number == 0
}

// warnOfLosses says what the way back has lost. It comes after the switch, which must not wait for a scan.
func (s *Stores) warnOfLosses(ctx context.Context, before survey, limitdIsUp bool, r *Result) {
	ctx, cancel := context.WithTimeout(ctx, compareWithin)
	defer cancel()
	report := newReport(before)
	report.checkFleet()
	if limitdIsUp {
		s.limitd, _ = s.limitd.Settle(ctx) // the comparison reports the error
	}
	s.checkData(ctx, report, nil, limitdIsUp)
	for _, each := range report.Objections {
		r.warn("%s", each.Text)
	}
}
