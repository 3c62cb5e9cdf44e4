//go:build mirror

package mirror

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// startOpenRedis starts a Redis without TLS that allows CONFIG and replication.
func startOpenRedis(t *testing.T, program string) endpoint {
	addr := framework.ReserveAddr(t, 1)
	process := framework.LaunchProgram(t, testenv.Program(t, program), nil, t.TempDir(), program, "--bind", "127.0.0.1", "--port", framework.PortOf(addr),
		"--save", "", "--requirepass", password, "--masterauth", password, "--repl-diskless-sync-delay", "0", "--maxmemory-policy", "volatile-lru")
	return endpoint{process, addr, "", dial(t, addr, nil)}.awaitReady()
}

// inDB returns a client of the same server for another database.
func inDB(t *testing.T, c framework.Client, db int) framework.Client {
	other := dial(t, c.Options().Addr, c.Options().TLSConfig)
	other.Options().DB = db
	return other
}

// fill sets the keys PREFIX1 to PREFIXn, with a TTL of a day.
func fill(t *testing.T, c framework.Client, prefix string, n int, value any) {
	t.Helper()
	const script = "for i = tonumber(ARGV[2]), tonumber(ARGV[3]) do redis.call('SET', ARGV[1] .. i, ARGV[4], 'EX', 86400) end return 1"
	for from := 1; from <= n; from += 1000 {
		framework.WantReply(t, c, "1", "EVAL", script, 0, prefix, from, min(n, from+999), value)
	}
}

// evict has a cache fill a Redis until done reports true.
func evict(t *testing.T, c framework.Client, done func() bool) {
	t.Helper()
	used, _ := strconv.Atoi(c.InfoMap(t.Context(), "memory").Item("Memory", "used_memory"))
	framework.WantReply(t, c, "OK", "CONFIG", "SET", "maxmemory", used+1<<20)
	for i := 0; !done(); i++ {
		if i == 100_000 {
			t.Fatal("Redis does not evict")
		}
		framework.WantReply(t, c, "OK", "SET", fmt.Sprint("page:", time.Now().UnixNano()), strings.Repeat("x", 20_000), "EX", 3600)
	}
	framework.WantReply(t, c, "OK", "CONFIG", "SET", "maxmemory", 0)
}

// awaitValue waits until both stores have a value.
func (s *site) awaitValue(key, want string) {
	s.t.Helper()
	for _, store := range []framework.Client{s.redis.client, s.cluster.Leader().Client} {
		framework.Eventually(s.t, time.Minute, key+" is "+want, func() bool { return store.Get(s.t.Context(), key).Val() == want })
	}
}

// says runs a command that must exit with the code, and print each of the texts.
func (s *site) says(code int, command string, texts ...string) string {
	s.t.Helper()
	output := s.run(code, command)
	for _, text := range texts {
		if !strings.Contains(output, text) {
			s.t.Fatalf("%s does not print %q:\n%s", command, text, output)
		}
	}
	return output
}
