package peerview

import "testing"

func TestVoteIsGivenOnlyToWhoKnowsThatItHasNone(t *testing.T) {
	for _, s := range []struct {
		status Status
		want   bool
	}{
		{Status{WantsVote: true, ConfigIndex: 9, ConfigCommitted: true}, true},
		{Status{WantsVote: true, ConfigIndex: 10, ConfigCommitted: true}, true},
		{Status{WantsVote: true, ConfigIndex: 8, ConfigCommitted: true}, false}, // it had none before it had one
		{Status{WantsVote: true, ConfigIndex: 9}, false},
		{Status{ConfigIndex: 9, ConfigCommitted: true}, false},
	} {
		if got := s.status.WantsVoteAt(9); got != s.want {
			t.Errorf("%+v: %v", s.status, got)
		}
	}
}
