package call

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"limitd/algo"
	"limitd/internal/auth"
	"limitd/internal/request"
)

func frameCalls(t testing.TB) []Call {
	return []Call{
		{Op: Take, NS: 3, Key: []byte("user:42"), Limit: throttle(t, 15, 16, 86400), Cost: 1},
		{Op: Take, Key: []byte{}, Limit: throttle(t, 0, 1, 1), Cost: -1},
		{Op: Reset, NS: 15, Key: []byte("a"), More: [][]byte{[]byte("b"), {}}},
		{Op: Exists, Key: []byte("a")},
		{Op: Type, Key: []byte("\x00\xff")},
		{Op: TTL, Key: []byte("t")},
		{Op: Flush, NS: 7, Key: []byte{}},
		{Op: FlushAll, Key: []byte{}},
		{Op: Take, Key: []byte("otp"), Limit: parsed(t, "log:3/10m"), Cost: 2, Peek: true},
		{Op: TakeAll, Key: []byte("ip"), Parts: []Part{
			{Key: []byte("ip"), Limit: parsed(t, "5/1s"), Cost: 1},
			{Key: []byte("day"), Limit: parsed(t, "fixed:9/day,tz=Asia/Dhaka"), Cost: 300},
		}},
		{Op: List, Key: []byte("ip")},
		{Op: Take, Key: []byte("x"), Limit: parsed(t, "1/1s"), Cost: -2, ID: []byte("id"), Tag: 9, Traced: true},
	}
}

func TestRequestBytes(t *testing.T) {
	calls := frameCalls(t)
	b := AppendRequest(nil, frameV1, calls)
	const want = "010c" +
		"000307757365723a34320180c0a791a9ba0220" + "02" +
		"0000000180a8d6b90702" + "01" +
		"010f0161020162" + "00" +
		"0200016100" +
		"03000200ff" +
		"04000174" +
		"050700" +
		"060000" +
		"0000036f7470" + "07" + "01" + "096c6f673a332f31306d" + "04" +
		"0700026970" + "00" + "02" + "026970" + "04352f3173" + "02" +
		"03646179" + "1966697865643a392f6461792c747a3d417369612f4468616b61" + "d804" +
		"0800026970" +
		"e000" + "09" + "026964" + "0178" + "02" + "00" + "04312f3173" + "03"
	if got := hex.EncodeToString(b); got != want {
		t.Errorf("version 1 changed:\n got %s\nwant %s", got, want)
	}
	back, err := readRequest(b)
	if err != nil || !reflect.DeepEqual(back, calls) {
		t.Fatalf("%v\n got %+v\nwant %+v", err, back, calls)
	}
}

func TestReplyRoundTrip(t *testing.T) {
	calls := frameCalls(t)
	calls[0].Verdict = algo.Verdict{Allowed: true, Limit: 16, Remaining: 15, ResetAfter: 5400e9}
	calls[1].Verdict = algo.Verdict{Limit: 1, RetryAfter: algo.Never}
	calls[8].Verdict, calls[8].At = algo.Verdict{Allowed: true, Limit: 3, Remaining: 1, Delay: 5}, 1700
	calls[9].At, calls[9].Parts[1].Verdict = 1800, algo.Verdict{Limit: 9, RetryAfter: algo.Never, ResetAfter: 4}
	ConcludeParts(&calls[9])
	calls[10].Parts = []Part{{Ident: []byte{1}, N: 4, Verdict: algo.Verdict{ResetAfter: 7}}}
	calls[11].Verdict, calls[11].Repeated = algo.Verdict{Allowed: true}, true
	calls[11].Origin = &Origin{Index: 1, Base: 2, Term: 3, Round: 4, Seq: 5, Node: "n1"}
	calls[2].N, calls[3].Status, calls[5].N = 2, InDoubt, NoKey
	for n := range len(calls) + 1 {
		b := AppendReply(nil, frameV1, Position{Index: 77}, calls[:n])
		got := frameCalls(t)
		answered, index, err := ReadReply(got, b)
		if err != nil || answered != n || index.Index != 77 || !reflect.DeepEqual(got[:n], calls[:n]) {
			t.Fatalf("%d answers: %d, %d, %v\n got %+v", n, answered, index, err, got)
		}
		if n > 0 {
			if _, _, err := ReadReply(frameCalls(t)[:n-1], b); err == nil {
				t.Fatal("more answers than calls were taken")
			}
		}
	}
}

func TestAHostileRequestIsRefused(t *testing.T) {
	good := AppendRequest(nil, frameV1, frameCalls(t))
	for i := range good { // truncated anywhere
		if _, err := readRequest(good[:i]); err == nil {
			t.Errorf("the first %d bytes are taken", i)
		}
	}
	for name, b := range map[string][]byte{
		"other version":     append([]byte{3}, good[1:]...),
		"trailing bytes":    append(bytes.Clone(good), 0),
		"count beyond":      {1, 0xff, 0xff, 0xff, 0xff, 0x0f},
		"unknown op":        {1, 1, 9, 0, 0},
		"namespace 16":      {1, 1, 4, 16, 0},
		"key beyond":        {1, 1, 4, 0, 0x7f},
		"limit of 0":        {1, 1, 0, 0, 0, 1, 0, 0, 2},
		"key too long":      append([]byte{1, 1, 4, 0, 0xff, 0xff, 0x01}, make([]byte, 1<<15-1)...),
		"keys beyond":       {1, 1, 1, 0, 0, 0xff, 0xff, 3},
		"unknown algorithm": {1, 1, 0, 0, 0, 99, 2, 2, 2},
		"bad expression":    append([]byte{1, 1, 0, 0, 0, 7, 0, 4}, "1/0s\x02"...),
		"an empty ID":       append([]byte{1, 1, 0x40, 0, 0, 1, 'x', 1}, 2, 2, 2),
		"an ID of a reset":  {1, 1, 0x41, 0, 1, 'a', 1, 'x', 0},
		"no parts":          {1, 1, 7, 0, 0, 0, 0},
		"too many parts":    append([]byte{1, 1, 7, 0, 0, 0, 33}, bytes.Repeat([]byte("\x00\x041/1s\x02"), 33)...),
		"the same part":     append([]byte{1, 1, 7, 0, 0, 0, 2}, bytes.Repeat([]byte("\x00\x041/1s\x02"), 2)...),
	} {
		if calls, err := readRequest(b); err == nil && !calls[0].meta.Undecodable {
			t.Errorf("%s: taken", name)
		}
	}
}

func FuzzReadRequest(f *testing.F) {
	f.Add(AppendRequest(nil, frameV3, callsV3()))
	f.Add(AppendRequest(nil, frameV1, frameCalls(f)))
	f.Add(AppendRequest(nil, frameV2, append(frameCalls(f), callsV2(f)...)))
	script := commandCall("eval", "return 1", 0)
	script.Body.User = &auth.User{May: auth.MayScript, Keys: []string{"a*"}}
	f.Add(AppendRequest(nil, frameV2, []Call{script, checkCall(1, "u=a", "u=b"), reserveCall("h", parsed(f, "concurrent:1"), 1, 1e9), settleCall("h", Renew, 1e9), leaseCall(f)}))
	f.Fuzz(func(t *testing.T, b []byte) {
		calls, err := readRequest(b)
		if err != nil {
			return
		}
		calls = append([]Call(nil), slices.DeleteFunc(calls, func(c Call) bool { return c.meta.Undecodable })...)
		// Bodies come from a pool and keep their buffers, so compare what they encode to.
		frame := AppendRequest(nil, b[0], calls)
		again, err := readRequest(frame)
		if err != nil || !bytes.Equal(AppendRequest(nil, b[0], again), frame) {
			t.Fatalf("%v: %+v became %+v", err, calls, again)
		}
	})
}

func FuzzReadReply(f *testing.F) {
	f.Add(AppendReply(nil, frameV1, Position{Index: 1}, frameCalls(f)))
	f.Add(AppendReply(nil, frameV2, Position{Index: 1}, append(frameCalls(f), callsV2(f)...)))
	f.Fuzz(func(t *testing.T, b []byte) {
		calls := append(frameCalls(t), callsV2(t)...)
		n, index, err := ReadReply(calls, b)
		if err != nil {
			return
		}
		got := append(frameCalls(t), callsV2(t)...)
		if m, i, err := ReadReply(got, AppendReply([]byte{}, frameV3, index, calls[:n])); err != nil || m != n || i != index || !reflect.DeepEqual(got[:n], calls[:n]) {
			t.Fatalf("%v", err)
		}
	})
}

// callsV2 use everything that only version 2 frames carry.
func callsV2(t testing.TB) []Call {
	refund := Call{Op: Take, Key: []byte("k"), Limit: parsed(t, "1/1s"), Cost: -1, ID: []byte("id"), Owner: 5, CountRefund: true}
	calls := []Call{{Op: Exec, Body: &Body{Calls: []Call{refund, {Op: TTL, NS: 2, Key: []byte("t")}}}}, commandCall(request.NameSetCalendar, 7)}
	calls[1].Body.pooled = true // as it is read
	calls[0].Key, calls[1].Key = []byte{}, []byte{}
	return calls
}

func TestFrameVersion2(t *testing.T) {
	calls := callsV2(t)
	const want = "0202" + "1d09000000" + "02" + "11004100" + "02696405" + "016b" + "020004312f317301" + "050400020174" +
		"150a000000" + "02" + "0c63616c656e6461722e736574" + "0137" + "00"
	if got := fmt.Sprintf("%x", AppendRequest(nil, frameV2, calls)); got != want {
		t.Errorf("version 2 changed:\n got %s\nwant %s", got, want)
	}
	calls = append(calls, frameCalls(t)...)
	calls[1].Body.Args[1] = make([]byte, 100_000)
	back, err := readRequest(AppendRequest(nil, frameV2, calls))
	if err != nil || !reflect.DeepEqual(back, calls) {
		t.Fatalf("the request changed on its way: %v", err)
	}
	calls[0].Body.Calls[0].N, calls[0].Body.Calls[1].Status = 1, KeyFull
	calls[1].Body.Reply = Reply{Type: ReplyArray, Items: []Reply{{}, {Type: ReplyInt, Int: -3}, {Type: ReplyBulk, Text: "x"}}}
	if _, _, err := ReadReply(back, AppendReply(nil, frameV2, Position{Index: 1}, calls[:2])); err != nil || !reflect.DeepEqual(back, calls) {
		t.Fatalf("the reply changed on its way: %v", err)
	}
}

// A tag goes with its call to the leader; without one the frame is what it ever was.
func TestATagGoesWithItsCall(t *testing.T) {
	calls := frameCalls(t)
	for i := range calls {
		calls[i].Tag = 1<<64 - 1 - uint64(i%2)
	}
	back, err := readRequest(AppendRequest(nil, frameV1, calls))
	if err != nil || !reflect.DeepEqual(back, calls) {
		t.Fatalf("%v\n got %+v\nwant %+v", err, back, calls)
	}
}

// callsV3 settle a hold, inside a transaction, as a restricted user.
func callsV3() []Call {
	settle := settleCall("h", Cancel, 0)
	settle.Key, settle.Owner, settle.Body.User = []byte{}, 5, &auth.User{Keys: []string{}, Policies: []string{"a*"}}
	return []Call{{Op: TTL, Key: []byte("t"), Owner: 5}, {Op: Exec, Key: []byte{}, Owner: 5, Body: &Body{Calls: []Call{settle}}}}
}

func TestFrameVersion3(t *testing.T) {
	const want = "03" + "05" + "00" + "01" + "00" + "0102612a" + "02" + "050400000174" + "1209000000" + "01" + "0c0b040000" + "010000" + "0a00000168"
	frame := AppendRequest(nil, frameV3, callsV3())
	if got := fmt.Sprintf("%x", frame); got != want {
		t.Errorf("version 3 changed:\n got %s\nwant %s", got, want)
	}
	if back, err := readRequest(frame); err != nil || !reflect.DeepEqual(back, callsV3()) {
		t.Errorf("the request changed on its way: %v", err)
	}
}

func TestLeaseBytes(t *testing.T) {
	const frame = "\x02\x01\x15\x0d\x40\x00\x01a\x00\x01k\x09log:10/1h\x02\x0e\x00"
	if got := AppendRequest(nil, frameV2, []Call{leaseCall(t)}); string(got) != frame {
		t.Errorf("the request changed: %q", got)
	}
}
