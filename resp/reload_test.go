package resp

import (
	"crypto/sha256"
	"io"
	"testing"

	"limitd/internal/auth"
)

func TestReplacedUsersAffectOpenConnections(t *testing.T) {
	s, addr := listen(t, Config{}, newFakeLimiter())
	replace := func(u User) {
		u.Password = sha256.Sum256([]byte("pw"))
		s.svc.Users.Replace([]User{u})
	}
	c := dial(t, addr)
	say := func(commands, want string) {
		t.Helper()
		io.WriteString(c, commands+"\n")
		expect(t, c, want)
	}
	say("PING", "+PONG\r\n")
	replace(User{Name: "default", May: auth.MayAll})
	io.WriteString(c, "PING\n")
	expectClosed(t, c, "") // it never logged in

	c = dial(t, addr)
	say("AUTH pw\nMULTI\nCLIENT KILL ID 99", "+OK\r\n+OK\r\n+QUEUED\r\n")
	replace(User{Name: "default", May: MayLimit, Keys: []string{"a"}})
	say("EXEC", "-EXECABORT Transaction discarded because of previous errors.\r\n")
	say("DEL a\nDEL b", ":0\r\n-"+refusal(auth.ErrKey)+"\r\n")
	replace(User{Name: "default", May: MayLimit})
	s.DisconnectRemovedUsers()
	say("DEL b", ":0\r\n")
	replace(User{Name: "other", May: MayLimit})
	s.DisconnectRemovedUsers()
	expectClosed(t, c, "")
}
