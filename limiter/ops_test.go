package limiter

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"limitd/fsm"
)

func execOf(calls ...Call) Call { return Call{Op: Exec, Body: &Body{Calls: calls}} }

func calendarCall(offset any) Call {
	return Call{Op: Command, Body: &Body{Args: [][]byte{[]byte(CommandCalendar), fmt.Append(nil, offset)}}}
}

func (u caller) pipeline(calls ...Call) []Call {
	u.l.Do(&Chunk{Calls: calls})
	return calls
}

func statusesOf(calls []Call) (all []Status) {
	for _, c := range calls {
		all = append(all, c.Status)
	}
	return all
}

func TestExecIsOneEntry(t *testing.T) {
	u := newCaller(t, nil).throughFollower()
	calls := []Call{u.call("a", "1/1h", 1, ""), u.call("a", "1/1h", 1, ""), u.call("a", "1/1h", -1, "unknown")}
	for i := range 1100 { // twice what ends a round
		calls = append(calls, u.call(fmt.Sprintf("%500d", i), "1/1h", 1, ""))
	}
	u.fails(execOf(calls...), OK)
	if !calls[0].Verdict.Allowed || calls[1].Verdict.Allowed || calls[2].Status != IDUnknown {
		t.Errorf("answers: %+v", calls[:3])
	}
	if entries, keys := u.c.batches.Load(), u.c.f.Table().Len(0); entries != 1 || keys != len(calls)-2 {
		t.Errorf("%d entries wrote %d keys", entries, keys)
	}
	u.c.commit = func(func() uint64) (uint64, fsm.Outcome) { return 0, fsm.Unknown }
	u.fails(execOf(u.call("a", "1/1h", 0, ""), u.call("b", "1/1h", 1, "")), InDoubt)
}

// fill gives a key n records.
func (u caller) fill(key string, n int) []Call {
	calls := make([]Call, n)
	for i := range calls {
		calls[i] = u.call(key, fmt.Sprintf("5/%dm", i+1), 1, "")
	}
	return u.pipeline(calls...)
}

func TestRecordsPerKeyAreCapped(t *testing.T) {
	u := newCaller(t, nil).throughFollower()
	if got := statusesOf(u.fill("k", 1025)); slices.Index(got, KeyFull) != 1024 {
		t.Fatalf("record %d was the first to be refused", slices.Index(got, KeyFull))
	}
	u.take("k", "5/9m", 1, "", 3)
	u.sleep(13 * time.Second) // the first record expires
	u.fails(Call{Op: TakeAll, Parts: []Part{
		{Key: []byte("k"), Limit: expr(t, "log:1/1h"), Cost: 1}, {Key: []byte("k"), Limit: expr(t, "log:1/2h"), Cost: 1},
	}}, KeyFull)
	u.take("k", "log:1/1h", 1, "", 0)
}

func TestHeavyExecIsUndone(t *testing.T) {
	u := newCaller(t, nil)
	u.fill("wide", 1000)
	heavy := slices.Repeat([]Call{{Op: TTL, Key: []byte("wide")}}, 1100) // more than 2^20 records
	u.fails(execOf(append([]Call{u.call("k", "5/1h", 1, "")}, heavy...)...), TooLarge)
	u.take("k", "5/1h", 0, "", 5)
}

func TestUndecodableCallFailsAlone(t *testing.T) {
	for version, refusal := range map[int32]Status{fsm.VersionCut: Upgrading, fsm.VersionTxn: Unsupported} {
		leader := newCaller(t, nil)
		leader.c.version.Store(version)
		u := leader.throughFollower()
		link := u.l.node.Router.(*fakeCluster)
		forward := link.forward
		link.forward = func(b []byte, d time.Duration) ([]byte, fsm.Outcome) {
			b = bytes.ReplaceAll(b, []byte("Asia/Dhaka"), []byte("Mars/Gusev"))
			if i := bytes.Index(b, []byte("future")); i >= 0 {
				b[bytes.LastIndexByte(b[:i], byte(TTL))] = 31
			}
			return forward(b, d)
		}
		good := u.call("k", "5/1h", 1, "")
		got := u.pipeline(good, u.call("k", "fixed:1/day,tz=Asia/Dhaka", 1, ""), good, Call{Op: TTL, Key: []byte("future")}, good)
		if want := []Status{OK, refusal, OK, refusal, OK}; !slices.Equal(statusesOf(got), want) || got[4].Verdict.Remaining != 2 {
			t.Errorf("version %d: %q, %+v", version, statusesOf(got), got[4].Verdict)
		}
	}
}

func TestAJoiningNodeDoesNotAskForAnUpgrade(t *testing.T) {
	f := newFake()
	f.leading.Store(false)
	f.version.Store(1)
	f.await = func(time.Duration) bool { return true }
	if c := ask(f.limiter(t, nil), checkCall(1, "u=a")); c.Status != Loading {
		t.Errorf("got %q, want an error that clients retry", c.ErrorText())
	}
}

func TestMixedClusterUsesOnlyReleasedFormats(t *testing.T) {
	leader := newCaller(t, nil)
	leader.c.version.Store(fsm.VersionCut)
	for i, u := range []caller{leader.as("shop"), leader.throughFollower()} {
		key := fmt.Sprint(i)
		good := u.call(key, "5/1h", 1, "")
		got := u.pipeline(good, execOf(good), calendarCall(1), u.call(key, "sliding:2/1s,round=down", 1, ""), u.call(key, "0/1h", 1, ""), good)
		if want := []Status{OK, NeedsUpgrade, NeedsUpgrade, NeedsUpgrade, OK, OK}; !slices.Equal(statusesOf(got), want) || got[4].Verdict.RetryAfter != -1 {
			t.Errorf("%q, zero limit: %+v", statusesOf(got), got[4].Verdict)
		}
		u.take(key, "5/1h", 1, key, 2)
	}
	tab := leader.c.f.Table()
	for limit, size := range map[string]int{"9/1h": 8, "leaky:9/1h,queue=8": 8, "fixed:9/1h": 16, "sliding:9/1h": 24, "log:9/1h": 16} {
		leader.c.version.Store(fsm.VersionCut)
		u := leader.as("shop")
		c := u.take(limit, limit, 2, limit, 7)
		state, _, _ := tab.Get(tab.Hash(0, c.Key), 0, c.Key, c.Limit.Ident(), nil)
		stored, _, _ := tab.Get(tab.Hash(Namespaces, c.ID), Namespaces, c.ID, []byte{255}, nil)
		if len(state) != size || len(stored) == 0 || stored[0] != 1 {
			t.Errorf("%s: state %x, charge %x", limit, state, stored)
		}
		leader.c.version.Store(fsm.VersionTxn) // the call can be retried and refunded after the upgrade
		u.take(limit, limit, 2, limit, 7)
		u.take(limit, limit, -1, limit, 8)
		u.take(limit, limit, 1, limit+"!", 7)
	}
}

func TestCalendarKeepsUsage(t *testing.T) {
	const day = "fixed:10/day" // testStart is at 22:13:20 UTC
	for _, offset := range []time.Duration{time.Hour, 6 * time.Hour, -6 * time.Hour, -30 * time.Hour, 57 * 365 * 24 * time.Hour} {
		u := newCaller(t, nil).throughFollower()
		u.take("stored", day, 4, "id", 6)
		hourly := u.take("stored", "fixed:10/1h", 4, "", 6).Verdict
		got := u.pipeline(u.call("new", day+",hour=3", 4, ""), calendarCall(offset.Milliseconds()), u.call("new", day+",hour=3", 1, ""))
		if got[1].Body.Reply.Text != "OK" || got[2].Verdict.Remaining != 5 || u.take("stored", "fixed:10/1h", 0, "", 6).Verdict != hourly {
			t.Fatalf("offset %s: %+v, then %+v", offset, got[1].Body.Reply, got[2].Verdict)
		}
		u.take("stored", day, -1, "id", 7)
		date := time.Unix(0, testStart).Add(offset)
		u.sleep(date.Truncate(24*time.Hour).Add(24*time.Hour).Sub(date) - 1)
		u.take("stored", day, 0, "", 7)
		u.sleep(1)
		u.take("stored", day, 0, "", 10)
	}
	u := newCaller(t, nil)
	for _, bad := range []string{"6h", "", "9223372036854775807", "-3000000000000"} {
		if r := ask(u.l, calendarCall(bad)).Body.Reply; r.Type != ReplyError || u.c.batches.Load() > 0 {
			t.Errorf("offset %q: %+v", bad, r)
		}
	}
}

func TestUsageUnderAnIrregularZoneNameIsKept(t *testing.T) {
	u := newCaller(t, nil)
	const day = "fixed:9/day,tz=Europe//Berlin"
	limit := expr(t, day)
	_, e := limit.Decide(nil, testStart, 0, 5, nil)
	turn, _ := u.c.Begin()
	ident := bytes.Replace(limit.Ident(), []byte("/"), []byte("//"), 1)
	u.c.Commit(fsm.AppendEntry(nil, turn, []fsm.Effect{{Op: fsm.OpReplace, Key: []byte("k"), Ident: ident, State: e.State, Expiry: e.Expiry}}))
	u.take("k", day, 0, "", 4)
	u.take("k", "fixed:9/day,tz=Europe/Berlin", 4, "id", 0)
	u.take("k", day, 1, "", denied)
	u.take("k", day, -1, "id", 1)
	u.take("k", "fixed:9/day,tz=Europe/Paris", 1, "", 8)
	u.sleep(24 * time.Hour)
	u.take("k", day, 1, "", 8)
}

// BenchmarkLog decides on a full log, from Do to the applied entry, without Raft.
func BenchmarkLog(b *testing.B) {
	for _, n := range []int{1000, 100_000} {
		u := newCaller(b, nil)
		chunk := Chunk{Calls: []Call{u.call("k", fmt.Sprintf("log:%d/%ds", n, n), 1, "")}}
		decide := func(b *testing.B, step time.Duration) {
			u.sleep(step)
			if u.l.Do(&chunk); chunk.Calls[0].Status != OK || chunk.Calls[0].Verdict.Allowed != (step > 0) {
				b.Fatalf("%+v", chunk.Calls[0])
			}
		}
		for range n {
			decide(b, time.Second)
		}
		for i, name := range []string{"denied", "admitted"} {
			b.Run(fmt.Sprintf("%s/%d", name, n), func(b *testing.B) {
				for b.Loop() {
					decide(b, time.Duration(i)*time.Second)
				}
			})
		}
	}
}

// BenchmarkDeleteWideKey deletes a key with more records than the default cap allows.
func BenchmarkDeleteWideKey(b *testing.B) {
	for _, n := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			u := newCaller(b, func(c *Config) { c.MaxRecordsPerKey = 0 })
			for range b.N {
				b.StopTimer()
				u.fill("k", n)
				b.StartTimer()
				u.fails(Call{Op: Reset, Key: []byte("k")}, OK)
			}
		})
	}
}
