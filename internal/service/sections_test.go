package service

import (
	"fmt"
	"testing"
)

func TestSections(t *testing.T) {
	for _, c := range []struct{ text, want string }{
		{"", "map[]"},
		{"# a\n[policy.a]\nx = 1 # a\n\n# b\n\n[[policy.'b'.rule]]\n# end", "map[a:[{0 4}] b:[{4 8}]]"},
		{"\uFEFF[policy.a]\r\n[lists]\r\nl = []\r\n[[policy.a.rule]]\r\n", "map[a:[{0 1} {3 5}]]"},
		{"[policy.a]\nx = '''\n[policy.no]\n# text'''\n[policy.b]", "map[a:[{0 4}] b:[{4 5}]]"},
		{"policy.a.x = 1\n[policy]\nb.x = 1\n[[policy.b.rule]]\n[policy.c]", "map[c:[{4 5}]]"},
	} {
		if got := fmt.Sprint(Sections([]byte(c.text))); got != c.want {
			t.Errorf("%q: got %s, want %s", c.text, got, c.want)
		}
	}
}
