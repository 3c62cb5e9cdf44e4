package failover

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestWhenAnUndialableLeaderHandsOver(t *testing.T) {
	for name, tc := range map[string]struct {
		voters  int
		reports dialReports // a leads
		want    string
	}{
		"healthy":                   {3, dialReports{"a": nil, "b": nil, "c": nil}, ""},
		"one broken link":           {3, dialReports{"a": nil, "b": {"a"}, "c": nil}, ""},
		"one that dials nobody":     {3, dialReports{"a": nil, "b": {"a", "c"}, "c": nil}, ""},
		"one broken link, one down": {3, dialReports{"a": {"c"}, "b": {"a", "c"}}, ""},
		"one broken link, two down": {5, dialReports{"a": nil, "b": {"a"}, "c": nil}, ""},
		"undialable":                {3, dialReports{"a": nil, "b": {"a"}, "c": {"a"}}, "b"},
		"no successor would win":    {3, dialReports{"a": nil, "b": {"a", "c"}, "c": {"a"}}, ""},
		"a quorum dials it":         {5, dialReports{"a": nil, "b": {"a"}, "c": {"a"}, "d": nil, "e": nil}, ""},
		"two undialable":            {5, dialReports{"a": {"b"}, "b": {"a"}, "c": {"a", "b"}, "d": {"a", "b"}, "e": {"a", "b"}}, "c"},
		"the best connected":        {5, dialReports{"a": nil, "b": {"a"}, "c": {"a"}, "d": nil}, "d"},
		"the best is not caught up": {5, dialReports{"a": nil, "b": {"a"}, "c": {"a"}, "d": {"a"}, "e": nil}, "b"},
	} {
		var all []raft.Server
		for _, id := range "abcde"[:tc.voters] {
			all = append(all, raft.Server{ID: raft.ServerID(id)})
		}
		ready := func(s raft.Server) bool { return s.ID != "e" }
		if got := tc.reports.betterLeader("a", all, ready); got != tc.want {
			t.Errorf("%s: hands over to %q, want %q", name, got, tc.want)
		}
	}
}
