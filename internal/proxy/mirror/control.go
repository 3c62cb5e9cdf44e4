package mirror

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/base/switches"
	"limitd/internal/proxy/mirror/board"
)

const (
	pollEvery    = 100 * time.Millisecond
	pollInPause  = 5 * time.Millisecond
	publishEvery = time.Second
	pollTimeout  = time.Second
	// secondOpinion is how long a new proxy waits for limitd's copy of the switch if Redis has none.
	secondOpinion = 300 * time.Millisecond
)

// control follows both copies of the switch. Each has its own goroutine, so that a dead store delays nothing.
type control struct {
	m    *Mirror
	name string
	id   string // of the switch

	heardRedis, heardLimitd atomic.Bool
	checked                 atomic.Pointer[error]

	// Only the goroutine for Redis uses these.
	published board.Proxy
	failure   error           // of the last poll
	seen      switches.Switch // in Redis, at the last poll
}

func newControl(m *Mirror) control {
	host, _ := os.Hostname()
	return control{m: m, name: host + "/" + strings.ToLower(rand.Text()[:6]), id: switches.ID(m.cfg.RedisAddr)}
}

// start polls Redis for the first time. It returns only an error that waiting would not cure, and none while
// limitd answers, because the clients do not need Redis then.
func (c *control) start(ctx context.Context) error {
	err := c.poll(ctx)
	if !isLasting(err) {
		return nil
	}
	for end := time.Now().Add(c.m.cfg.Timeout); ctx.Err() == nil && time.Now().Before(end) && !c.pollLimitd(); {
		time.Sleep(pollInPause)
	}
	if c.m.Answering() == switches.Limitd {
		return nil
	}
	return err
}

func isLasting(err error) bool {
	refused := func(prefix string) bool { return redis.HasErrorPrefix(err, prefix) }
	return slices.ContainsFunc(words("NOAUTH,WRONGPASS,NOPERM,AUTH,invalid password,unknown command"), refused) ||
		errors.Is(err, board.ErrUnsupported) || errors.Is(err, board.ErrScheme) || errors.As(err, new(*tls.CertificateVerificationError))
}

// check finds out whether Redis is suitable, and which commands it has.
func (c *control) check(ctx context.Context) error {
	quick, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	err := c.m.cfg.Board.Check(quick)
	if err == nil {
		c.m.offer.learn(quick, c.m.cfg.Board)
	} else {
		err = cmp.Or(c.m.cfg.CheckScheme(ctx, err), err)
	}
	c.checked.Store(&err)
	return err
}

// checkError returns the result of the last check.
func (c *control) checkError() error { return *c.checked.Load() }

// awaitSwitch returns once the proxy knows which store answers, or has waited for both in vain.
func (c *control) awaitSwitch(ctx context.Context) {
	for began := time.Now(); ctx.Err() == nil && !c.heardLimitd.Load(); time.Sleep(pollInPause) {
		wait := c.m.cfg.Timeout
		if c.heardRedis.Load() {
			wait = secondOpinion
		}
		if c.m.gate.position().Number > 0 || time.Since(began) > wait {
			break
		}
	}
	c.m.cfg.Log.Info("mirroring", "redis", c.m.cfg.RedisAddr, "answering", c.m.Answering(), "name", c.name)
}

func (c *control) obey(s switches.Switch) {
	if c.m.gate.move(s) {
		c.m.cfg.Log.Info("the mirror has switched", "answering", s.Store(), "number", s.Number)
	}
}

func (c *control) followLimitd(ctx context.Context) {
	for ; ctx.Err() == nil; time.Sleep(pollEvery / 2) {
		c.pollLimitd()
	}
}

// pollLimitd obeys limitd's copy of the switch, and reports whether that is known.
func (c *control) pollLimitd() bool {
	cluster, all := c.m.cfg.Limitd.Cluster()
	if cluster != "" {
		c.obey(all[c.id].Switch)
		c.heardLimitd.Store(true)
	}
	return cluster != ""
}

func (c *control) followRedis(ctx context.Context) {
	for ctx.Err() == nil {
		err := c.poll(context.WithoutCancel(ctx))
		isNew := c.failure == nil || isLasting(err) != isLasting(c.failure)
		if err != nil && isNew {
			c.m.cfg.Log.Error("cannot use the mirror's keys in Redis", "redis", c.m.cfg.RedisAddr, "error", err)
		} else if err == nil && c.failure != nil {
			c.m.cfg.Log.Info("the mirror's keys in Redis can be used again")
		}
		c.failure = err
		if pause, _ := c.m.gate.state(); pause != 0 {
			time.Sleep(pollInPause)
		} else if isLasting(err) {
			time.Sleep(publishEvery) // each attempt opens a connection
		} else {
			time.Sleep(pollEvery)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), pollTimeout)
	defer cancel()
	_ = c.m.cfg.Board.Remove(ctx, c.name) // otherwise it is ignored after board.Gone
}

// poll obeys the orders in Redis, and publishes the report if it is due.
func (c *control) poll(ctx context.Context) error {
	if !c.heardRedis.Load() {
		if err := c.check(ctx); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	b := c.m.cfg.Board
	orders, err := b.Orders(ctx)
	if err != nil {
		return err
	}
	c.obey(orders.Switch)
	c.m.gate.hold(orders.Pause, orders.PauseLeft)
	c.m.scripts.setReload(orders.Reload)
	c.heardRedis.Store(true)

	p := c.report(orders.Now)
	if err := c.correct(ctx, orders, p.Switch); err != nil {
		return err
	}
	changed := p.Switch != c.published.Switch || p.Paused != c.published.Paused || p.Cluster != c.published.Cluster
	if !changed && p.Seen.Sub(c.published.Seen).Abs() < publishEvery {
		return nil
	}
	p.Unknown = c.m.scripts.unknown(p.Switch.Store())
	p.Refused = c.m.stats.refusedNames()
	p.Prefixes = c.m.stats.usage()
	p.Lost = c.m.stats.lost.Load()
	p.Rows, p.Databases = c.m.stats.report(time.Now())
	if err := b.Publish(ctx, p); err != nil {
		return err
	}
	isNew := c.published.Name == ""
	c.published = p
	if isNew { // a pause that has just begun may not be waiting for this proxy
		return c.poll(ctx)
	}
	return nil
}

// correct gives Redis the position if it lacks that, and notes there if it has missed calls or lost keys.
func (c *control) correct(ctx context.Context, orders board.Orders, current switches.Switch) error {
	lacks := orders.Switch != current
	old := orders.Now.Sub(time.UnixMilli(current.Number)) > time.Minute // so some proxy has written it before
	lost := lacks && (c.seen == current || old)
	incomplete := current.Limitd && (lost || c.m.missedUnder.Load() == current.Number)
	if lacks || (incomplete && !orders.Incomplete) {
		if err := c.m.cfg.Board.Set(ctx, board.Position{Switch: current, ID: c.id, Incomplete: incomplete}); err != nil {
			return err
		}
	}
	c.seen = current
	return nil
}

// report returns the report without its statistics.
func (c *control) report(now time.Time) board.Proxy {
	m := c.m
	p := board.Proxy{
		Name: c.name, Seen: now, Redis: m.cfg.RedisAddr, Switch: m.gate.position(),
		Clients: int(m.clients.Load()), Unnamed: true,
	}
	p.Cluster, _ = m.cfg.Limitd.Cluster()
	// A call is first open, then queued, and then perhaps in doubt. Looking in that order misses none.
	p.Paused, p.Open = m.gate.state()
	p.Queued = m.queue.length()
	if p.Open > 0 || p.Queued > 0 || m.gate.inDoubt() {
		p.Paused = 0
	}
	return p
}
