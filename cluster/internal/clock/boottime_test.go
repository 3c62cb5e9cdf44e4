package clock

import (
	"sync"
	"testing"
	"time"
)

// sleeper is a machine whose clocks a test moves.
type sleeper struct {
	wall, monotonic, boot int64
	asked                 int
	step                  int64 // what asking takes
	blind                 bool
}

func (s *sleeper) pass(d time.Duration) {
	s.wall, s.monotonic, s.boot = s.wall+int64(d), s.monotonic+int64(d), s.boot+int64(d)
}

func (s *sleeper) clock() *bootTime {
	return &bootTime{
		read: func() (clocks, bool) { return clocks{s.wall, s.monotonic}, !s.blind },
		ask:  func() int64 { s.asked++; boot := s.boot; s.pass(time.Duration(s.step)); return boot },
	}
}

func TestBootTimeFollowsTheMachine(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*sleeper)
		asks   bool
	}{
		{"time passes", func(s *sleeper) { s.pass(time.Hour) }, false},
		{"the machine sleeps", func(s *sleeper) { s.wall, s.boot = s.wall+int64(time.Minute), s.boot+int64(time.Minute) }, true},
		{"the date is set ahead", func(s *sleeper) { s.wall += int64(time.Hour) }, true},
		{"the date is set back", func(s *sleeper) { s.wall -= int64(time.Hour) }, true},
		{"it sleeps, and its date is set back", func(s *sleeper) { s.boot += int64(time.Minute); s.wall -= int64(time.Minute) }, true},
		{"the monotonic clock cannot be read", func(s *sleeper) { s.blind = true; s.monotonic = 7; s.boot++ }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &sleeper{wall: 1e18, monotonic: 5e9, boot: 1e15, step: 600}
			b := s.clock()
			last := b.now()
			for range 3 {
				before := s.asked
				c.change(s)
				s.pass(time.Microsecond)
				now := b.now()
				if now < last || now > s.boot || s.boot-now > 2*s.step {
					t.Fatalf("%d, after %d, while the boot clock was at %d", now, last, s.boot)
				}
				if (s.asked > before) != c.asks {
					t.Errorf("the system was asked: %v", !c.asks)
				}
				last = now
			}
		})
	}
}

// Sleep too short to be seen adds up until it is.
func TestBootTimeMissesLittleSleep(t *testing.T) {
	s := &sleeper{wall: 1e18, boot: 1e15}
	b := s.clock()
	for i := range 1000 {
		s.wall, s.boot = s.wall+30_000, s.boot+30_000
		if behind := s.boot - b.now(); behind < 0 || behind >= int64(unseenSleep) {
			t.Fatalf("behind by %d ns after %d times of 30 µs", behind, i+1)
		}
	}
}

// A look that takes long finds out less than is known, and does not set the clock back for
// others.
func TestBootTimeKeepsTheMostItFound(t *testing.T) {
	s := &sleeper{wall: 1e18, monotonic: 5e9, boot: 1e15, step: 600}
	b := s.clock()
	b.now()
	known := b.ahead.Load().boot
	s.step = int64(4 * unseenSleep)
	s.wall += int64(time.Hour) // the date is set: it looks
	b.now()
	if got := b.ahead.Load().boot; got < known {
		t.Errorf("after a slow look the clock is behind by %d ns more", known-got)
	}
}

func TestMachineClockIsTheBootClock(t *testing.T) {
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			last := askBoot() - int64(time.Millisecond)
			for range 20_000 {
				least := askBoot()
				now := Machine{}.Boot()
				if most := askBoot(); now < last || now > most || now < least-int64(time.Millisecond) {
					t.Errorf("%d, after %d, with the system's clock at %d to %d", now, last, least, most)
					return
				}
				last = now
			}
		})
	}
	wg.Wait()
}

func BenchmarkBoot(b *testing.B) {
	b.Run("read", func(b *testing.B) {
		for b.Loop() {
			Machine{}.Boot()
		}
	})
	b.Run("asked", func(b *testing.B) {
		for b.Loop() {
			askBoot()
		}
	})
}
