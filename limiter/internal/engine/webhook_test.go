package engine

import (
	"testing"

	"limitd/fsm"
	"limitd/internal/request"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check/checktest"
)

func TestCursorsOnlyMoveForwardEvenAtFullMemory(t *testing.T) {
	o := offline(1)
	for _, step := range []struct {
		args []any
		want int64
	}{
		{[]any{"a", 9}, 0}, // not opened yet
		{[]any{"other", 7, "a", 5}, 5},
		{[]any{"a", 4}, 5},
	} {
		if reply := o.command(testStart, append([]any{request.NameSaveCursors}, step.args...)...); reply.Type != call.ReplyStatus {
			t.Fatalf("save %v: %+v", step.args, reply)
		}
		if reply := o.command(testStart, request.NameOpenCursors, "a", 0); len(reply.Items) != 1 || reply.Items[0].Int != step.want {
			t.Fatalf("after %v: %+v, want %d", step.args, reply, step.want)
		}
	}
	for _, args := range [][]any{{"a", 6, "b"}, {"a", 6, "", 1}, {"a", "x"}} {
		if reply := o.command(testStart, append([]any{request.NameSaveCursors}, args...)...); reply.Type != call.ReplyError {
			t.Errorf("save %v: %+v", args, reply)
		}
	}
}

func TestACursorsWriteNeedsItsLevelAndIsNoBarrier(t *testing.T) {
	e := New(Config{}, fsm.New(nil), &checktest.Compiler{})
	for version, want := range map[uint8]call.Status{fsm.VersionLedger - 1: call.NeedsUpgrade, fsm.VersionLedger: call.OK} {
		r, calls := e.NewRound(), []call.Call{commandCall(request.NameOpenCursors, "a", 0), commandCall(request.NameSaveCursors, "a", 1)}
		batch, _ := e.Prepare(calls)
		r.Begin(fsm.Turn{At: testStart, Version: version}, 1)
		for i := range calls {
			r.Decide(&batch, &calls[i])
			if calls[i].Status != want || r.NeedsEntry() != (want == call.OK) || !r.Stackable() {
				t.Errorf("level %d, call %d: %v, entry %v, stackable %v", version, i, calls[i].Status, r.NeedsEntry(), r.Stackable())
			}
		}
	}
}
