package limiter_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"limitd/algo"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
	"limitd/limiter"
)

func take(key string, cost int64) limiter.Call {
	limit, _ := algo.Parse("fixed:10/1d")
	return limiter.Call{Op: limiter.Take, Key: []byte(key), Limit: limit, Cost: cost}
}

func command(args ...string) limiter.Call {
	body := &limiter.Body{}
	for _, arg := range args {
		body.Args = append(body.Args, []byte(arg))
	}
	return limiter.Call{Op: limiter.Command, Body: body}
}

// told runs a batch, and describes its answers.
func told(l *limiter.Limiter, a *limiter.Attempt, calls ...limiter.Call) string {
	l.Do(&limiter.Chunk{Calls: calls, Attempt: a})
	var words []string
	for _, c := range calls {
		switch {
		case c.Status != limiter.OK:
			words = append(words, c.Status.Code())
		case c.Op == limiter.Command:
			words = append(words, fmt.Sprint(c.Body.Reply.Int+int64(len(c.Body.Reply.Text))))
		case c.Op != limiter.Take:
			words = append(words, "done")
		case c.Verdict.Allowed:
			words = append(words, fmt.Sprint(c.Verdict.Remaining))
		default:
			words = append(words, "denied")
		}
	}
	return strings.Join(words, " ")
}

func want(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("got %.200q, want %.200q", got, want)
	}
}

func first(number uint64) *limiter.Attempt { return &limiter.Attempt{Number: number} }
func again(number uint64) *limiter.Attempt { return &limiter.Attempt{Number: number, Again: true} }

func TestFollowerResendsAfterALostReply(t *testing.T) {
	for name, lose := range map[string]func(*testnode.Cluster){
		"one reply":       func(c *testnode.Cluster) { c.LostReplies.Store(1) },
		"three replies":   func(c *testnode.Cluster) { c.LostReplies.Store(3) },
		"entry's outcome": func(c *testnode.Cluster) { c.InDoubt.Store(true) },
	} {
		t.Run(name, func(t *testing.T) {
			c := testnode.New(t, nil)
			lose(c)
			want(t, told(c.Follower, nil, take("k", 6), take("k", 5), command("incr", "n"), take("k", -2)), "4 denied 1 6")
			lose(c)
			want(t, told(c.Follower, nil, command("incr", "n"), limiter.Call{Op: limiter.FlushAll}, command("incr", "n")), "2 done 1")
			lose(c)
			want(t, told(c.Follower, nil, command("strlen", "n"), take("k", 0)), "1 10")
		})
	}
}

func TestOnlyAnAnswerEndsADoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testnode.New(t, func(cfg *limiter.Config) { cfg.RequestTimeout = time.Second })
		c.LostReplies.Store(1 << 30)
		began := time.Now()
		want(t, told(c.Follower, nil, take("k", 1), take("k", 0)), "indoubt tryagain")
		if took := time.Since(began); took < time.Second || took > 1100*time.Millisecond {
			t.Errorf("the follower gave up after %v", took)
		}
		want(t, told(c.Leader, nil, take("k", 0)), "9")

		c.Down.Store(true)
		a := first(1)
		want(t, told(c.Follower, a, take("k", 1)), "clusterdown")
		if !a.Retry || a.Again {
			t.Errorf("after a refused first copy: %+v", a)
		}
		a = &limiter.Attempt{Number: 1, Again: true, Last: true}
		want(t, told(c.Follower, a, take("k", 1)), "indoubt")
		if a.Retry || a.Decided {
			t.Errorf("after a refused last copy: %+v", a)
		}
	})
}

func TestResendIsNotDeniedForItsOwnCharge(t *testing.T) {
	c := testnode.New(t, nil)
	want(t, told(c.Leader, first(1), take("k", 10)), "0")
	want(t, told(c.Follower, again(1), take("k", 10)), "0")
	want(t, told(c.Leader, again(1), take("k", 10)), "0")

	// The denial at the front could be local, but the record must have all answers.
	want(t, told(c.Follower, first(2), take("k", 1), limiter.Call{Op: limiter.Reset, Key: []byte("k")}), "denied done")
	want(t, told(c.Leader, again(2), take("k", 1), limiter.Call{Op: limiter.Reset, Key: []byte("k")}), "denied done")
}

func TestLateFirstCopyHasNoEffect(t *testing.T) {
	c := testnode.New(t, nil)
	want(t, told(c.Leader, nil, take("k", 10)), "0")
	want(t, told(c.Follower, again(1), take("k", 1)), "denied")
	want(t, told(c.Leader, nil, take("k", -10)), "10")
	want(t, told(c.Leader, first(1), take("k", 1)), "denied")

	want(t, told(c.Leader, first(2), take("other", 1)), "9")
	want(t, told(c.Leader, first(1), take("k", 1)), "indoubt")
	want(t, told(c.Leader, nil, take("k", 0)), "10")
}

func TestAnotherBatchUnderOneNumberRunsNothing(t *testing.T) {
	c := testnode.New(t, nil)
	want(t, told(c.Leader, first(1), take("k", 1)), "9")
	for _, calls := range [][]limiter.Call{{take("k", 2)}, {take("k", 1), take("k", 1)}} {
		a := again(1)
		if got := told(c.Follower, a, calls...); strings.Count(got, "indoubt") != len(calls) || a.Retry || a.Decided {
			t.Errorf("got %q, %+v", got, a)
		}
	}
	want(t, told(c.Leader, &limiter.Attempt{Number: 1, Again: true, Length: 7}, take("k", 1)), "indoubt")

	other := take("k", 1)
	other.Owner = limiter.OwnerOf("bob")
	want(t, told(c.Leader, again(1), other), "8") // each user has slots of their own
}

func TestCopiesOfALongBatchShareItsRounds(t *testing.T) {
	c := testnode.New(t, nil)
	const n = 200
	padding := strings.Repeat("x", 8<<10) // a round takes about 30 such keys
	var expected []string
	batch := func() (calls []limiter.Call) {
		for i := range n {
			calls = append(calls, command("incr", strconv.Itoa(i%50)+padding))
		}
		return calls
	}
	for i := range n {
		expected = append(expected, strconv.Itoa(1+i/50))
	}
	var copies sync.WaitGroup
	for _, l := range []*limiter.Limiter{c.Leader, c.Follower, c.Leader} {
		copies.Go(func() { want(t, told(l, again(1), batch()...), strings.Join(expected, " ")) })
	}
	want(t, told(c.Follower, first(1), batch()...), strings.Join(expected, " "))
	copies.Wait()
	if rounds := c.Leader.Stats().Rounds; rounds < 4 {
		t.Errorf("the batch took only %d rounds", rounds)
	}
}

func TestBatchThatRanInPartIsNeverSentAsNew(t *testing.T) {
	for number := range uint64(2) {
		c := testnode.New(t, nil)
		var calls []limiter.Call
		for i := range 100 { // for several rounds
			calls = append(calls, command("incr", strconv.Itoa(i)+strings.Repeat("x", 8<<10)))
		}
		c.LastEntry.Store(true)
		a := first(number)
		got := told(c.Leader, a, calls...)
		if numbered := number > 0; a.Retry != numbered || a.Again != numbered {
			t.Errorf("number %d: %+v after %q", number, a, got)
		}
		if number == 0 && (!strings.HasPrefix(got, "1 ") || !strings.HasSuffix(got, "clusterdown")) {
			t.Errorf("without a number: %q", got)
		}
	}
}

func TestLargeAnswersAreNotStored(t *testing.T) {
	c := testnode.New(t, nil)
	told(c.Leader, nil, command("set", "big", strings.Repeat("x", 40_000)))
	batch := func() []limiter.Call {
		return []limiter.Call{command("get", "big"), command("get", "big"), command("incr", "n")}
	}
	want(t, told(c.Leader, first(1), batch()...), "40000 40000 1")
	a := again(1)
	want(t, told(c.Leader, a, batch()...), "indoubt indoubt indoubt")
	if a.Retry {
		t.Error("no further copy can get an answer")
	}
	want(t, told(c.Leader, again(2), batch()[:2]...), "40000 40000") // reads need no record
	want(t, told(c.Leader, nil, command("incr", "n")), "2")
}

func TestSlotsAreBounded(t *testing.T) {
	testenv.Large(t)
	c := testnode.New(t, func(cfg *limiter.Config) { cfg.MaxIDs = 1 })
	slot := func(i int) *limiter.Attempt {
		a := again(1)
		binary.BigEndian.PutUint64(a.Slot[:], uint64(i))
		return a
	}
	const slots = 100_000
	var senders sync.WaitGroup
	for sender := range 100 {
		senders.Go(func() {
			for i := sender; i < slots; i += 100 {
				told(c.Leader, slot(i), take("k", 11))
			}
		})
	}
	senders.Wait()
	fresh := slot(slots)
	fresh.Again = false
	want(t, told(c.Leader, fresh, take("k", 1)), "busy")
	used := slot(0)
	used.Number++
	want(t, told(c.Leader, used, take("k", 1)), "9")
}

func TestReceiptsSurviveTheirEncoding(t *testing.T) {
	c := testnode.New(t, nil)
	var receipts limiter.Receipts
	early := take("k", 1)
	early.Async = true
	c.Leader.Do(&limiter.Chunk{Calls: []limiter.Call{early}, Receipts: &receipts})
	encoded := receipts.Append(nil)
	if moved, ok := limiter.ReadReceipts(encoded); !ok || len(encoded) != 17 || !c.Follower.Confirm(&moved, time.Minute) {
		t.Fatalf("a committed write is not confirmed: %x", encoded)
	}
	lost := bytes.Clone(encoded)
	lost[len(lost)-2]++ // a round that no leader has committed
	if moved, _ := limiter.ReadReceipts(lost); c.Follower.Confirm(&moved, time.Minute) {
		t.Error("a lost write is confirmed")
	}
}

func TestDeniedResendOfAWaitNeedsANewNumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testnode.New(t, nil)
		wait := func(a *limiter.Attempt) bool {
			chunk := &limiter.Chunk{Calls: []limiter.Call{take("k", 10)}, Attempt: a}
			c.Follower.Wait(chunk, time.Minute, nil)
			return chunk.Calls[0].Verdict.Allowed
		}
		want(t, told(c.Leader, nil, take("k", 1)), "9")
		time.AfterFunc(time.Second, func() { c.Advance(24 * time.Hour) })
		if a := again(1); wait(a) || !a.Retry || !a.Renumber {
			t.Errorf("the resend: %+v", a)
		}
		if a := first(2); !wait(a) || a.Retry {
			t.Errorf("under the next number: %+v", a)
		}
	})
}
