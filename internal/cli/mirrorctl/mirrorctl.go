// Package mirrorctl is limitd mirror. It reports on the mirroring proxies, and moves their switch. It
// reaches them only through the two stores; see internal/proxy/mirror/board.
package mirrorctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/base/switches"
	"limitd/internal/cli/redisimport"
	"limitd/internal/client"
	"limitd/internal/proxy/mirror/board"
	"limitd/internal/request"
)

// limitdTimeout bounds a command to limitd, which may be dead.
const limitdTimeout = 3 * time.Second

// Stores are the two stores of a mirror.
type Stores struct {
	source redisimport.Source
	board  board.Board
	limitd client.Client
}

// Open returns the stores without connecting to them.
func Open(source redisimport.Source, limitd client.Client) *Stores {
	source.DB = 0
	return &Stores{source, board.New(source.Connect()), limitd}
}

// Close closes the connections.
func (s *Stores) Close() { s.board.Redis.Close() }

func (s *Stores) call(ctx context.Context, args ...any) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, limitdTimeout)
	defer cancel()
	return s.limitd.Call(ctx, limitdTimeout, args...)
}

func (s *Stores) redisError(err error) error {
	if redis.HasErrorPrefix(err, "NOAUTH") || redis.HasErrorPrefix(err, "WRONGPASS") {
		err = fmt.Errorf("%w (set %s, and %s for a named user)", err, redisimport.EnvPassword, redisimport.EnvUser)
	}
	return fmt.Errorf("the Redis at %s: %w", s.source.Addr(), err)
}

// survey is what Redis says of the mirror.
type survey struct {
	board.Orders // with the latest position that anyone knows
	proxies      []board.Proxy
	unwritable   error // why no proxy has reported, if Redis is the cause
}

// survey reads the board. Even after an error, the result has an ID.
func (s *Stores) survey(ctx context.Context) (v survey, err error) {
	v.Orders, err = s.board.Orders(ctx)
	if err == nil {
		v.proxies, err = s.board.Proxies(ctx)
	}
	v.ID = cmp.Or(v.ID, switches.ID(s.source.Addr()))
	if err != nil {
		return v, s.redisError(err)
	}
	for _, p := range v.proxies {
		v.learn(p.Switch)
		v.ID = switches.ID(p.Redis) // the operator may reach Redis under another name
	}
	return v, nil
}

// checkedSurvey is survey for a Redis that must be suitable.
func (s *Stores) checkedSurvey(ctx context.Context) (survey, error) {
	if err := s.board.Check(ctx); err != nil {
		return survey{}, s.redisError(cmp.Or(s.source.CheckScheme(ctx, err), err))
	}
	v, err := s.survey(ctx)
	if err == nil && len(v.proxies) == 0 {
		v.unwritable = s.board.CheckWritable(ctx)
	}
	return v, err
}

// addLimitd adds limitd's copy of the switch to a survey.
func (s *Stores) addLimitd(ctx context.Context, v *survey) error {
	reply, err := s.call(ctx, "RL.MIRROR", "GET")
	if err != nil {
		return err
	}
	all, err := switches.Decode(fmt.Append(nil, reply))
	v.learn(all[v.ID].Switch)
	v.Pause = max(v.Pause, all[v.ID].Next)
	return err
}

// learn adopts a position if it is later than Redis's.
func (v *survey) learn(other switches.Switch) {
	if later := switches.Later(v.Switch, other); later != v.Switch {
		v.Switch = later
		v.Trusted = false
	}
}

// trustsRedis reports whether Redis is right wherever the stores differ. Once limitd has answered, either can be.
func (v *survey) trustsRedis() bool { return v.Number == 0 || v.Trusted }

func (v *survey) isFinished() bool { return v.Limitd && len(v.proxies) == 0 && v.unwritable == nil }

func (v *survey) nextNumber() int64 { return max(v.Number+1, v.Pause+1, v.Now.UnixMilli()) }

func (v *survey) fence(number int64, state string) []any {
	return []any{"RL.MIRROR", "FENCE", v.ID, number, state}
}

func (v *survey) databases() (all []int) {
	for _, p := range v.proxies {
		all = append(all, p.Databases...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

var errLimitdAnswers = errors.New("the mirror of this Redis has been switched to limitd, so a copy would overwrite newer counts; see limitd mirror status")

func lacksSwitch(err error) bool {
	return redis.HasErrorPrefix(err, "unknown command") || redis.HasErrorPrefix(err, "this feature is not available")
}

// GuardImport sets the Fence and Protect of an import, or returns an error if limitd answers in place of its
// source. It sets neither if the cluster is too old to have a switch.
func GuardImport(ctx context.Context, o *redisimport.Options) error {
	s := Open(o.Source, o.Target)
	defer s.Close()
	v, _ := s.survey(ctx) // the source may be a cluster, or its user may read only the application's keys
	err := s.addLimitd(ctx, &v)
	switch {
	case lacksSwitch(err):
		return nil
	case err != nil:
		return err
	case v.Limitd:
		return errLimitdAnswers
	}
	o.Fence = v.fence(v.Number, request.FenceRedis)
	o.Mirrored = len(v.proxies) > 0
	o.Protect = !v.trustsRedis()
	o.Incomplete = v.Incomplete
	return nil
}

// ReloadScripts asks the proxies to have their clients send the unknown scripts again, and returns the
// number of proxies.
func (s *Stores) ReloadScripts(ctx context.Context) (int, error) {
	v, err := s.checkedSurvey(ctx)
	if err != nil {
		return 0, err
	}
	if len(v.proxies) == 0 {
		return 0, errors.New(noProxies)
	}
	return len(v.proxies), s.board.Reload(ctx)
}
