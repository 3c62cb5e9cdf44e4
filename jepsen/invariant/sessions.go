package invariant

import (
	"context"
	"strings"
	"time"
)

// A session is a client behind a proxy. It keeps its connection, and pauses before each command, so
// that failures fall inside MULTI, between WATCH and EXEC, and before WAITAOF. Its keys are its own,
// and it takes new ones after an error. So every reply is known in advance.
type session struct {
	*client
	counter string
}

// runSession takes turns until ctx ends.
func (all *Clients) runSession(ctx context.Context, i int, async bool) {
	s := session{client: all.client(ctx, clientCount+1+i)}
	defer s.move()
	s.dial, s.spread = all.Proxy, all.Spread
	turns := []func() bool{s.increment, s.multi, s.watch, s.take}
	if async {
		s.dial, turns = all.AsyncProxy, []func() bool{s.writeAndWait}
	}
	for ctx.Err() == nil {
		s.counter = "session:" + s.unique()
		for turns[s.rng.IntN(len(turns))]() {
		}
		s.move()
		s.pause(100 * time.Millisecond)
	}
}

func (s *session) increment() bool {
	return s.do("once-incr", s.counter, 1, command("INCR %s", s.counter)).ok()
}

// add adds 1 in a transaction, and another amount if either command is lost or repeated.
func (s *session) add(f string) Op {
	return s.do(f, s.counter, 2, command("MULTI"), command("INCRBY %s 7", s.counter), command("DECRBY %s 6", s.counter), command("EXEC"))
}

func (s *session) multi() bool { return s.add("once-multi").ok() }

// watch has another connection change the watched key in half of its turns.
func (s *session) watch() bool {
	if !s.do("once-watch", s.counter, 0, command("WATCH %s", s.counter)).ok() {
		return false
	}
	if s.rng.IntN(2) == 0 {
		return s.add("once-unchanged").Error == ""
	}
	return s.elsewhere("once-incr", s.counter, "INCR").ok() && s.add("once-changed").Error == ""
}

// elsewhere sends a command at once, on a new connection to the proxy, which has another slot.
func (s *session) elsewhere(f, key, verb string) Op {
	other := *s.client
	other.conn, other.spread = nil, 0
	defer other.move()
	return other.do(f, key, 1, []string{verb, key})
}

// take uses the only unit of a new key, and is then denied. After a reset, a late copy of the denied
// call would find the unit free. The session writes nothing meanwhile, because that would stop the copy.
func (s *session) take() bool {
	key := "session:" + s.unique()
	take := command("RL.TAKE %s 1/1h", key)
	if !s.do("once-first", key, 1, take).ok() || !s.do("once-second", key, 1, take).ok() || !s.elsewhere("once-reset", key, "DEL").ok() {
		return false
	}
	s.pause(4 * s.spread)
	return s.do("once-free", key, 1, command("RL.PEEK %s 1/1h COST 1", key)).ok()
}

// writeAndWait makes asynchronous increments of a new key, asks for their confirmation, and counts them.
func (s *session) writeAndWait() bool {
	key := "session:" + s.unique()
	for range 1 + s.rng.IntN(4) {
		if !s.do("once-early", key, 1, command("INCR %s", key)).ok() {
			return false
		}
	}
	return s.do("once-wait", key, 2, command("WAITAOF 1 0 400")).ok() && s.do("once-count", key, 1, command("INCRBY %s 0", key)).ok()
}

// OfSession reports whether the operation is one of a client that stays behind the proxy.
func (o Op) OfSession() bool { return strings.HasPrefix(o.F, "once-") }

// checkExactlyOnce compares each reply of a session with what its earlier replies imply.
func checkExactlyOnce(ops []Op) (r Result) {
	added, confirmed := map[string]int64{}, map[string]bool{} // by key
	for _, o := range ops {
		if !o.OfSession() {
			continue
		}
		r.require(!strings.Contains(o.Error, "without MULTI"), "the transaction was forgotten: %v %s", o, o.Error)
		if !o.ok() {
			continue
		}
		switch o.F {
		case "once-changed":
			r.require(false, "EXEC ignored a change of the watched key: %v", o)
			fallthrough
		case "once-incr", "once-multi", "once-unchanged":
			got, want := o.Values[len(o.Values)-1], added[o.Name]+1
			r.require(got == want, "lost or repeated: %v should end with %d", o, want)
			added[o.Name] = got
		case "once-first":
			r.require(o.yes(), "the first call on a key was denied, so it met its own charge: %v", o)
		case "once-free":
			r.require(o.yes(), "a call was charged after it had been answered: %v", o)
		case "once-early":
			added[o.Name]++
		case "once-wait":
			confirmed[o.Name] = o.yes()
		case "once-count":
			r.require(o.Values[0] <= added[o.Name], "repeated: %v after %d increments", o, added[o.Name])
			r.require(o.Values[0] >= added[o.Name] || !confirmed[o.Name], "WAITAOF confirmed a lost write: %v after %d increments", o, added[o.Name])
		}
	}
	return r
}
