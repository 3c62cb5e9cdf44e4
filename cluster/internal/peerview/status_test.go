package peerview

import (
	"strings"
	"testing"
)

func TestStatusThatIsNoneIsRefused(t *testing.T) {
	for _, s := range []string{
		``, `nonsense`, `[]`, `{}`, `{"raft_id":"n1"}`, `{"raft_id":"n1-0000000\n1"}`, `{"raft_id":"n1-00000001","servers":[{"raft_id":""}]}`,
		`{"raft_id":"n1-00000001","applied":-1}`, `"` + strings.Repeat("x", maxStatus) + `"`,
	} {
		if got, err := ParseStatus([]byte(s)); err == nil {
			t.Errorf("%.60s is taken for %+v", s, got)
		}
	}
	if _, err := ParseStatus([]byte(`{"raft_id":"n1-00000001","a_later_field":{"x":1}}`)); err != nil {
		t.Errorf("a field that a later release added: %v", err)
	}
}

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
