package replica

import (
	"testing"

	"github.com/hashicorp/raft"
)

// An entry that is not committed proves nothing: it may be taken back.
func TestVoteThatIsOnlyInTheLogIsNone(t *testing.T) {
	var c Configurations
	c.Load("n1-00000001", Configuration{}, Configuration{6, []raft.Server{{ID: "n1-00000001", Suffrage: raft.Voter}}})
	if c.HasVoted() {
		t.Error("it takes itself for a voter")
	}
}
