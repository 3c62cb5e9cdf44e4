package leadership

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"

	"limitd/fsm"
)

func TestErrorOfApplyThatIsCertain(t *testing.T) {
	for err, want := range map[error]fsm.Outcome{
		raft.ErrNotLeader:                    fsm.Refused,
		raft.ErrEnqueueTimeout:               fsm.Refused,
		raft.ErrLeadershipTransferInProgress: fsm.Refused,
		raft.ErrLeadershipLost:               fsm.Unknown,
		raft.ErrRaftShutdown:                 fsm.Unknown,
		raft.ErrAbortedByRestore:             fsm.Unknown,
		errors.New("input/output error"):     fsm.Unknown,
	} {
		if got := OutcomeOf(err); got != want {
			t.Errorf("%v: %v, want %v", err, got, want)
		}
	}
}
