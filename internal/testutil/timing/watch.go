package timing

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"
)

// shortest is the least delay that counts as a stall.
const shortest = 20 * time.Millisecond

// A probe repeats an operation that should take no time, and records when it ends late.
type probe struct {
	mu     sync.Mutex
	due    time.Time // of the next operation; zero unless the probe runs
	stalls []Span
}

var timer, disk probe

// Watch records the stalls of timers, and of writes to a file in dir, until stop is called.
func Watch(dir string) (stop func(), err error) {
	f, err := os.CreateTemp(dir, "stalls")
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var probes sync.WaitGroup
	probes.Go(func() { timer.run(ctx, 10*time.Millisecond, func() {}) })
	probes.Go(func() {
		defer f.Close()
		disk.run(ctx, 50*time.Millisecond, func() {
			f.WriteAt([]byte{0}, 0) // only the time matters, also after an error
			f.Sync()
		})
	})
	return func() {
		cancel()
		probes.Wait()
	}, nil
}

// Machine returns the stalls that [Watch] has seen so far.
func Machine() Stalls { return merge(append(timer.seen(), disk.seen()...)) }

func (p *probe) run(ctx context.Context, pause time.Duration, operation func()) {
	for ctx.Err() == nil {
		p.expect(time.Now().Add(pause))
		time.Sleep(pause)
		operation()
	}
	p.expect(time.Time{})
}

// expect ends the present operation, and notes when the next is due.
func (p *probe) expect(due time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stalls = p.appendPresent(p.stalls)
	p.due = due
}

func (p *probe) seen() []Span {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.appendPresent(slices.Clone(p.stalls))
}

// appendPresent appends the stall that is under way, if any.
func (p *probe) appendPresent(stalls []Span) []Span {
	if p.due.IsZero() || time.Since(p.due) < shortest {
		return stalls
	}
	return append(stalls, Since(p.due))
}

// merge joins overlapping spans, so that a stall counts once if both probes saw it.
func merge(spans []Span) (stalls Stalls) {
	slices.SortFunc(spans, func(a, b Span) int { return a.Began.Compare(b.Began) })
	for _, s := range spans {
		if last := len(stalls) - 1; last >= 0 && stalls[last].Overlap(s) > 0 {
			stalls[last].Took += s.Took - stalls[last].Overlap(s)
		} else {
			stalls = append(stalls, s)
		}
	}
	return stalls
}
