package engine

import (
	"testing"

	"limitd/fsm"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check/checktest"
)

func TestFunctionsNeedTheirLevelAndScripting(t *testing.T) {
	for _, test := range []struct {
		level uint8
		off   bool
		want  call.Status
	}{
		{fsm.VersionFunctions - 1, false, call.NeedsUpgrade},
		{fsm.VersionFunctions, true, call.Invalid},
		{fsm.VersionFunctions, false, call.OK},
	} {
		for _, name := range []string{call.CommandFCall, call.CommandFCallRO, call.CommandFunctionLoad, call.CommandFunctionList, call.CommandFunctionDelete} {
			e := New(Config{NoScripts: test.off}, fsm.New(nil), &checktest.Compiler{})
			r, calls := e.NewRound(), []call.Call{commandCall(name, "f", 0)}
			batch, _ := e.Prepare(calls)
			r.Begin(fsm.Turn{At: testStart, Version: test.level}, 1)
			r.Decide(&batch, &calls[0])
			if calls[0].Status != test.want {
				t.Errorf("%s, %+v: %v", name, test, calls[0].Status)
			}
		}
	}
}
