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
