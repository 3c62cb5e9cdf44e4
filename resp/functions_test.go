package resp

import (
	"fmt"
	"strings"
	"testing"

	"limitd/internal/auth"
	"limitd/internal/testutil/testenv"
	"limitd/internal/testutil/testnode"
)

func TestTheMostLibrariesCanBeFlushed(t *testing.T) {
	testenv.Large(t)
	cluster, s := testnode.New(t, nil), &session{}
	s.use(NewServer(Config{Logger: quiet()}, cluster.Leader, newFakeAdmin()))
	const systemSpace = 255
	before := cluster.FSM.Table().Len(systemSpace)
	load := func(u *User, n int, want string) {
		t.Helper()
		s.become(u)
		source := fmt.Sprintf("#!lua name=%0128d\nfor i = 100, 199 do redis.register_function('%0125d' .. i, type) end", n, n)
		if reply := s.do("FUNCTION", "LOAD", source); !strings.HasPrefix(reply, want) {
			t.Fatalf("library %d of %s: %s", n, u.Name, reply)
		}
	}
	for n := range 1000 {
		load(&User{Name: fmt.Sprint("tenant", n/100), May: MayScript}, n, "$128")
	}
	load(&User{Name: "late", May: MayScript}, 0, "-ERR too many libraries")
	for n := range 100 {
		load(auth.Anyone, n, "$128")
	}
	reply := s.do("FUNCTION", "FLUSH")
	if left := cluster.FSM.Table().Len(systemSpace) - before; reply != "+OK\r\n" || left != 0 {
		t.Errorf("FUNCTION FLUSH replied %q, and left %d records", reply, left)
	}
}
