package membership

import (
	"strings"
	"testing"

	"github.com/hashicorp/raft"
)

func TestQuorumAfterAChange(t *testing.T) {
	server := map[rune]raft.Server{}
	for _, r := range "12345" {
		server[r] = raft.Server{ID: raft.ServerID("n" + string(r) + "-00000000")}
	}
	for _, c := range []struct {
		after, silent string
		want          string // "": it may be made
	}{
		{"1", "", ""},
		{"12", "", ""},
		{"12", "2", "2 voters and 2 must answer and be caught up; n2 does not answer: wait for n2 or remove n2 first"},
		{"123", "3", ""},
		{"123", "23", "3 voters and 2 must answer and be caught up; n2 does not answer and n3 does not answer: wait for n2 and n3 or remove n2 and n3 first"},
		{"1234", "4", ""},
		{"1234", "34", "4 voters and 3 must answer"},
		{"12345", "45", ""},
		{"12345", "345", "until n3 and n4 and n5 are back"},
	} {
		var after []raft.Server
		for _, r := range c.after {
			after = append(after, server[r])
		}
		err := quorumAfter("after it there are", after, func(id raft.ServerID) string {
			if strings.ContainsRune(c.silent, rune(id[1])) {
				return "does not answer"
			}
			return ""
		})
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s without %q: %v, want %q", c.after, c.silent, err, c.want)
		}
	}
}
