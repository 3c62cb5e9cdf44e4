package data

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"limitd/fsm"
	"limitd/internal/store/txn"
)

// session runs commands as a script's host does, with a bound on the bytes that they add.
type session struct {
	db      DB
	streaks bool
	stamp   uint64
	free    int
}

func newSession(streaks bool, free int) *session {
	s := &session{streaks: streaks, free: free}
	s.db = DB{Host: s, Tx: &txn.Txn{}}
	s.db.Tx.Begin(fsm.New(nil).Table(), 1)
	return s
}

func (s *session) Stamp() uint64 {
	s.stamp++
	return s.stamp
}

func (s *session) ReturnRoom(bytes int) { s.free += bytes }

func (s *session) Room(bytes int) string {
	if bytes > s.free {
		return "OOM"
	}
	s.free -= bytes
	return ""
}

func parse(line string) (*Command, [][]byte) {
	args := bytes.Fields([]byte(line))
	return Commands[slices.IndexFunc(Commands, func(c *Command) bool { return c.Name == string(args[0]) })], args
}

func (s *session) do(line string) Reply {
	cmd, args := parse(line)
	if s.streaks {
		s.db.BeforeCommand(args)
	}
	sp := s.db.Tx.Savepoint()
	reply := s.db.Run(cmd, args[1:])
	if reply.Type == ReplyError {
		s.db.Tx.Rollback(sp)
	} else {
		s.db.Tx.Release()
	}
	return reply
}

// collections has commands for each type, in which ? is a number. The first adds, and the last lists.
var collections = [][]string{
	{"zadd k ? member?", "zadd k gt ch ? member? ? member?", "zincrby k ? member?", "zrem k member? member?", "zadd k 1 new? x y", "zremrangebyrank k 3 5", "zrange k 0 -1 withscores"},
	{"hset k field? ?", "hmset k field? x field? ?", "hsetnx k field? ?", "hincrby k field? ?", "hdel k field? field?", "hgetall k"},
	{"sadd k member?", "sadd k member? member?", "srem k member? member?", "smembers k"},
	{"rpush k element?", "lpush k ? ?", "lpop k 2", "lrange k 0 -1"},
}

func TestStreaksChangeNoResult(t *testing.T) {
	long := strings.Repeat("x", MaxMember+1)
	rare := []string{"zadd k 1 new? 1 " + long, "sadd k new? " + long, "hset k new? 1 " + long + " 1", "sadd other ?", "incr k", "hdel k x", "pexpire k 1?000"}
	for _, commands := range collections {
		for _, free := range []int{4000, MaxBytes} {
			rnd := rand.New(rand.NewPCG(1, uint64(free)))
			plain := newSession(false, free)
			fast := newSession(true, free)
			last := len(commands) - 1
			for i := 1; i <= 3000; i++ {
				line := commands[rnd.IntN(last)]
				if i%500 == 0 {
					line = commands[last]
				} else if i > 20 && rnd.IntN(30) == 0 {
					line = rare[rnd.IntN(len(rare))]
				}
				for strings.Contains(line, "?") {
					line = strings.Replace(line, "?", fmt.Sprint(rnd.IntN(600)), 1)
				}
				if got, want := fast.do(line), plain.do(line); !reflect.DeepEqual(got, want) {
					t.Fatalf("command %d, %.50s: %v, want %v", i, line, got, want)
				}
			}
			if r := fast.db.AfterScript(); r.Type == ReplyError || fast.free != plain.free {
				t.Errorf("%s: %q, and %d bytes are free, want %d", commands[0], r.Text, fast.free, plain.free)
			}
		}
	}
}

func TestAStreakEndsAtTheLimitsOfACollection(t *testing.T) {
	s := newSession(true, MaxBytes)
	s.do("rpush k" + strings.Repeat(" x", MaxLength-50))
	for i := range 60 {
		if r := s.do("rpush k x"); (r.Type == ReplyError) != (i >= 50) {
			t.Fatalf("push %d: %+v", i, r)
		}
	}
	s = newSession(true, MaxBytes)
	for _, command := range []string{"sadd", "srem"} {
		for i := range 500 {
			s.do(fmt.Sprintf("%s k %0100d", command, i))
		}
	}
	if r := s.db.AfterScript(); r.Type == ReplyError || len(s.db.Tx.Effects()) != 0 {
		t.Errorf("an emptied set: %q, and %d records are left", r.Text, len(s.db.Tx.Effects()))
	}
}

func TestAStreakEndsAtTheBytesOfACollection(t *testing.T) {
	s := newSession(true, 2*MaxBytes)
	push := "rpush k " + strings.Repeat("x", 1000)
	for range 2 * maxStreakArgs {
		s.do(push)
	}
	s.db.v.bytes = MaxBytes - 5500 // a real list of that size would take several transactions
	s.db.v.bytesBefore = s.db.v.bytes
	for i := range 8 {
		if r := s.do(push); (r.Type == ReplyError) != (i >= 5) {
			t.Fatalf("push %d: %+v", i, r)
		}
	}
}

func TestAStreakWritesEachPageAboutOnce(t *testing.T) {
	for _, commands := range collections {
		s := newSession(true, MaxBytes)
		for i := range 8000 {
			s.do(strings.ReplaceAll(commands[0], "?", fmt.Sprint(i)))
		}
		s.db.AfterScript()
		if writes, records := s.db.Tx.Writes(), len(s.db.Tx.Effects()); writes > records+100 {
			t.Errorf("%s: %d writes of %d records", commands[0], writes, records)
		}
	}
}

func TestCommonCommandsAllocateOnlyTheirReply(t *testing.T) {
	s := newSession(false, MaxBytes)
	for _, c := range []struct {
		line string
		want float64
	}{
		{"set s 1700000000000000 PX 3600", 0}, {"get s", 1}, {"incr s", 0}, {"pexpire s 1000", 0},
		{"hset h a 10 b 20", 0}, {"hmget h a b", 3}, {"hincrby h a 1", 0},
		{"zadd z 1700000000000 member", 0}, {"zcount z 0 1700000000000", 0}, {"zremrangebyscore z 0 1000", 0},
	} {
		cmd, args := parse(c.line)
		if got := testing.AllocsPerRun(20, func() { s.db.Run(cmd, args[1:]) }); got > c.want {
			t.Errorf("%s: %v allocations, want %v", c.line, got, c.want)
		}
	}
}
