package call

import (
	"testing"

	"limitd/fsm"
)

// A leader of 0.3.0 reads at most 65,536 arguments, and does not know ZUNION.
func TestBulkCommandsWaitForTheUpgrade(t *testing.T) {
	command := func(name string, args int) Call {
		return Call{Op: Command, Body: &Body{Args: append([][]byte{[]byte(name)}, make([][]byte, args-1)...)}}
	}
	for name, tc := range map[string]struct {
		call  Call
		waits bool
	}{
		"SADD":       {command("sadd", 65536), false},
		"long SADD":  {command("sadd", 65537), true},
		"in MULTI":   {Call{Op: Exec, Body: &Body{Calls: []Call{command("sadd", 65537)}}}, true},
		"DEL":        {Call{Op: Reset, More: make([][]byte, 65536)}, false},
		"long DEL":   {Call{Op: Reset, More: make([][]byte, 65537)}, true},
		"any ZUNION": {command("zunion", 3), true},
	} {
		if level := Level(&tc.call); (level >= fsm.VersionBulk) != tc.waits {
			t.Errorf("%s needs level %d", name, level)
		}
	}
}
