package shardctl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"limitd/internal/base/shards"
	"limitd/internal/request"
)

const (
	// MaxPause is the longest estimated pause that needs no consent. The proxy's default timeout covers it.
	MaxPause = 2 * time.Second
	// openPorts is the least time that the proxies get to open the new shard's port and connect to its nodes.
	openPorts = 1500 * time.Millisecond
	// retryFor is how long a step of a split is repeated after errors that a failover can cause.
	retryFor = 30 * time.Second
	// findFor replaces it until the split is planned. On Kubernetes, DNS can hide new nodes for 30 s.
	findFor = 50 * time.Second
)

// Split halves the shard at --addr.
type Split struct {
	To         string // the new nodes, as Address returns them
	Lost       string // the new nodes of an unfinished split, which To replaces
	AllowPause bool
	Force      bool // skips the checks of the proxies
	Progress   func(format string, args ...any)

	// Run sets these.
	Map   shards.Map
	Moved int
	Pause time.Duration

	c         *Cluster
	paused    time.Time
	firstStep sync.Once

	mu         sync.Mutex
	mustFinish bool // see Interrupt
}

// Run begins the split or continues it. Each step is a version of the map, which shard 0 accepts only as the
// successor of the previous one. So of two commands, one fails.
func (s *Split) Run(ctx context.Context, c *Cluster) error {
	s.c = c
	own, err := c.own(ctx)
	if err != nil {
		return err
	}
	var giveUp time.Time
	for reason := ""; ; time.Sleep(50 * time.Millisecond) {
		step := s.Map.Step
		err := s.attempt(ctx, own)
		if giveUp.IsZero() || s.Map.Step != step {
			giveUp = time.Now().Add(retryFor)
			if s.Map.Step == shards.Done {
				giveUp = time.Now().Add(findFor)
			}
		}
		if !errors.As(err, new(transient)) || time.Now().After(giveUp) || ctx.Err() != nil {
			return err
		}
		if err.Error() != reason {
			reason = err.Error()
			s.Progress("waiting: %s", reason)
		}
	}
}

// committed returns the map of shard 0, which is the latest.
func (c *Cluster) committed(ctx context.Context, own shards.Info) (shards.Map, error) {
	first, err := c.shardInfo(ctx, &own.State.Map, 0)
	if err != nil {
		return shards.Map{}, err
	}
	if first.State == nil {
		return shards.Map{}, errNotSharded
	}
	return first.State.Map, nil
}

func (s *Split) attempt(ctx context.Context, own shards.Info) error {
	m, err := s.c.committed(ctx, own)
	if err != nil {
		return err
	}
	s.Map = m
	if s.Map.Find(own.Cluster) < 0 {
		return errors.New("--addr: the current map does not name that cluster; see limitd shard list")
	}
	err = s.begin(ctx, s.Map.Find(own.Cluster))
	for err == nil && s.Map.Step != shards.Done {
		switch s.Map.Step {
		case shards.Planned:
			err = s.handOver(ctx)
		case shards.Moving:
			err = s.move(ctx)
		case shards.Serving:
			err = s.finish(ctx)
		}
	}
	if err != nil {
		return err
	}
	return s.c.spread(ctx, s.Map)
}

// commit has shard 0 store the next version.
func (s *Split) commit(ctx context.Context, next shards.Map) error {
	if next.Step != shards.Planned {
		if err := s.refuseInterrupts(ctx); err != nil {
			return err
		}
	}
	err := s.c.set(ctx, &next, 0, s.Map.Version)
	if err == nil {
		s.Map = next
	}
	return err
}

// Continuation is the command that continues the unfinished split of a map.
func Continuation(m *shards.Map) string {
	return fmt.Sprintf("limitd shard split --addr %s --to %s", m.Shards[m.Source].Addr, m.Shards[m.Last()].Addr)
}

// begin records the split, or takes an unfinished one over.
func (s *Split) begin(ctx context.Context, source int) error {
	m, next := &s.Map, s.Map.Next()
	existing := slices.IndexFunc(m.Shards, func(each shards.Shard) bool { return each.Addr == s.To })
	unfinished := m.Step != shards.Done
	replaces := s.Lost == m.Shards[m.Last()].Addr
	switch {
	case m.Step == shards.Serving && m.Source == source && replaces && s.To != s.Lost:
		if _, err := s.c.call(ctx, s.Lost, "PING"); err == nil {
			return errors.New("--lost: that shard still answers, and has the newest counts; recover it if it has no quorum")
		}
		s.Progress("warning: the lost shard may have served; its charges are gone, as are the keys that the source has deleted")
		next.Step = shards.Moving
		fallthrough
	case unfinished && m.Source == source && replaces && next.Arriving(m.Last()):
		next.Shards = next.Shards[:m.Last()]
		return s.addShard(ctx, next, m.Shards[m.Last()])
	case unfinished && m.Source == source && existing == m.Last():
		s.Progress("continuing at the step %q", m.Step)
		return s.commit(ctx, next) // an earlier command that still runs now fails
	case unfinished:
		return errors.New("another split is unfinished")
	case existing > source && m.Shards[existing].Slots.Start == m.Shards[source].Slots.End:
		s.Progress("this split is complete already")
		return nil
	case existing >= 0:
		return fmt.Errorf("--to is shard %d; give empty nodes", existing)
	case s.Lost != "":
		return errors.New("--lost: no split is unfinished")
	case len(m.Shards) == shards.MaxShards || m.Shards[source].Slots.Len() < 2:
		return fmt.Errorf("there are at most %d shards, and each needs a slot", shards.MaxShards)
	}
	if err := s.c.spread(ctx, *m); err != nil { // all shards must be up
		return err
	}
	if err := s.checkClients(ctx, m.Shards[source].Addr); err != nil {
		return err
	}
	next.Step, next.Source = shards.Planned, source
	return s.addShard(ctx, next, shards.Shard{})
}

// addShard starts the new cluster, and commits a map with it as the last shard. It gets the slots of lost, which may be zero.
func (s *Split) addShard(ctx context.Context, next shards.Map, lost shards.Shard) error {
	s.firstStep.Do(func() { s.Progress("1/5 checking the new nodes") })
	source := next.Shards[next.Source].Addr
	fresh, err := s.c.startCluster(ctx, source, s.To, lost.Cluster)
	if err == nil && s.Map.Step == shards.Done {
		err = s.estimate(ctx, source)
	}
	if err != nil {
		return err
	}
	s.Progress("2/5 adding shard %d to the map", len(next.Shards))
	next.Shards = append(next.Shards, shards.Shard{Addr: s.To, Cluster: fresh.Cluster, Slots: lost.Slots})
	if fresh.State == nil {
		if err := s.c.claim(ctx, next); err != nil {
			return err
		}
	}
	return s.commit(ctx, next)
}

// estimate rehearses the copy without writing, and refuses a long pause.
func (s *Split) estimate(ctx context.Context, source string) error {
	const writing = 4 // how much longer the real copy takes; the benchmark shards-million-moving prints both times
	began := time.Now()
	keys, err := s.c.copyKeys(ctx, source, s.To, s.Map.Version, true)
	if err != nil {
		return err
	}
	copying := writing * time.Since(began)
	old, errOld := s.c.info(ctx, source)
	fresh, errFresh := s.c.info(ctx, s.To)
	if err := errors.Join(errOld, errFresh); err != nil {
		return err
	}
	lag := time.Duration(old.Now - fresh.Now) // see awaitTime
	pause := (max(copying, lag) + 50*time.Millisecond).Round(10 * time.Millisecond)
	if pause > MaxPause && !s.AllowPause {
		return fmt.Errorf("%d keys would pause for about %v, and their calls fail after the proxy's --timeout; pass --allow-pause to accept that", keys, pause)
	}
	s.Progress("    %d keys will pause for about %v", keys, pause)
	return nil
}

// handOver takes half of the slots from the source. Their pause begins when the source has that map.
func (s *Split) handOver(ctx context.Context) error {
	if err := s.c.spread(ctx, s.Map); err != nil {
		return err
	}
	time.Sleep(openPorts)
	source := s.Map.Shards[s.Map.Source].Addr
	if err := s.awaitProxies(ctx, source); err != nil {
		return err
	}
	if err := s.checkClients(ctx, source); err != nil { // the split may have been planned long ago
		return err
	}
	if _, err := s.c.shardInfo(ctx, &s.Map, s.Map.Last()); err != nil {
		return err
	}
	// The new shard holds calls only for a while after it has got a map, and the wait may have used that up.
	if err := s.c.set(ctx, &s.Map, s.Map.Last(), request.AnyEarlier); err != nil {
		return err
	}
	next := s.Map.HandOver()
	s.Progress("3/5 giving the slots %v to shard %d", next.Shards[next.Last()].Slots, next.Last())
	s.paused = time.Now()
	return s.commit(ctx, next)
}

// move copies the keys, and lets the new shard serve.
func (s *Split) move(ctx context.Context) error {
	m := s.Map
	if err := s.c.spread(ctx, m, m.Source, m.Last()); err != nil {
		return err
	}
	stopped, err := s.c.shardInfo(ctx, &m, m.Source)
	if err != nil {
		return err
	}
	s.Progress("4/5 copying their keys")
	s.Moved, err = s.c.copyKeys(ctx, m.Shards[m.Source].Addr, s.To, m.Version, false)
	if err != nil {
		return err
	}
	if err := s.c.awaitTime(ctx, s.To, stopped.Now); err != nil {
		return err
	}
	next := m.Next()
	next.Step = shards.Serving
	return s.commit(ctx, next)
}

// finish ends the pause, and has the source delete its copies.
func (s *Split) finish(ctx context.Context) error {
	m := s.Map
	if err := s.c.spread(ctx, m, m.Source, m.Last()); err != nil {
		return err
	}
	if s.Pause == 0 && !s.paused.IsZero() {
		s.Pause = time.Since(s.paused)
	}
	s.Progress("5/5 shard %d serves; deleting its keys from shard %d", m.Last(), m.Source)
	if err := s.c.trim(ctx, m.Shards[m.Source].Addr); err != nil {
		return err
	}
	next := m.Next()
	next.Step, next.Source = shards.Done, 0
	return s.commit(ctx, next)
}
