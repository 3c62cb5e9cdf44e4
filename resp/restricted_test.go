package resp

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"limitd/internal/auth"
)

func TestARestrictedAdminCannotActOnEverything(t *testing.T) {
	for _, restricted := range []User{{Keys: []string{"app:*"}}, {Policies: []string{"*"}}} {
		cfg := guarded()
		cfg.Users[1].May, cfg.Users[1].Keys, cfg.Users[1].Policies = auth.MayAll, restricted.Keys, restricted.Policies
		s := sessionOf(t, cfg)
		want := func(command, prefix string) {
			t.Helper()
			if got := s.do(strings.Fields(command)...); !strings.HasPrefix(got, prefix) {
				t.Errorf("%s: %q, want %q", command, got, prefix)
			}
		}
		want("AUTH sekret", "+OK")
		want("CL.THROTTLE other 1 1 60", "*5")
		want("AUTH app sekret2", "+OK")
		for _, command := range []string{
			"FLUSHALL", "FLUSHDB ASYNC", "SCRIPT FLUSH", "RL.SNAPSHOT SAVE", "RL.SNAPSHOT OPEN", "RL.SNAPSHOT READ", "RL.CLUSTER CALENDAR 86400000",
		} {
			want(command, "-NOPERM this user is restricted")
		}
		want("MULTI", "+OK")
		want("FLUSHALL", "-NOPERM")
		want("EXEC", "-EXECABORT")
		want("AUTH sekret", "+OK")
		want("EXISTS other", ":1")
	}
}

func TestARestrictedUserCountsOnlyItsKeys(t *testing.T) {
	cfg := guarded()
	cfg.Users[2].Keys = []string{"app:*"}
	s := sessionOf(t, cfg)
	s.do("AUTH", "sekret")
	for _, k := range []string{"app:1", "b", "app:2"} {
		s.do("CL.THROTTLE", k, "1", "1", "60")
	}
	if size, info := s.do("DBSIZE"), s.do("INFO", "keyspace"); size != ":3\r\n" || !strings.Contains(info, "db0:keys=3") {
		t.Errorf("unrestricted: %q, %q", size, info)
	}
	s.do("AUTH", "eye", "sekret3")
	if size, info := s.do("DBSIZE"), s.do("INFO", "keyspace"); size != ":2\r\n" || strings.Contains(info, "db0") {
		t.Errorf("restricted: %q, %q", size, info)
	}
}

func TestARestrictedUserReachesOnlyItsConnections(t *testing.T) {
	cfg := guarded()
	cfg.Users[1].May = auth.MayAll
	_, addr := listen(t, cfg, newFakeLimiter())
	login := func(user, password string) *redis.Client {
		c := redis.NewClient(&redis.Options{Addr: addr, Username: user, Password: password, MaxRetries: -1, PoolSize: 1})
		t.Cleanup(func() { c.Close() })
		if err := c.Ping(t.Context()).Err(); err != nil {
			t.Fatal(err)
		}
		return c
	}
	eye, app := login("eye", "sekret3"), login("app", "sekret2")
	login("app", "sekret2")
	if list := app.ClientList(t.Context()).Val(); strings.Count(list, "user=app") != 2 || strings.Contains(list, "user=eye") {
		t.Errorf("the restricted user sees:\n%s", list)
	}
	if n, err := app.ClientKillByFilter(t.Context(), "TYPE", "normal").Result(); n != 1 || err != nil {
		t.Errorf("it closed %d connections, want its other one: %v", n, err)
	}
	if list := eye.ClientList(t.Context()).Val(); !strings.Contains(list, "user=app") {
		t.Errorf("the unrestricted user sees:\n%s", list)
	}
}
