//go:build libraries

package libraries

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// launchRedis starts a redis-server and returns its address.
func launchRedis(t *testing.T, args ...string) string {
	return launchServer(t, "redis-server", args...)
}

func launchServer(t *testing.T, program string, args ...string) string {
	at := framework.Addr(framework.ReservePorts(t, 1)[0])
	args = append([]string{"--bind", "127.0.0.1", "--port", framework.PortOf(at), "--save", "", "--dir", t.TempDir()}, args...)
	framework.LaunchProgram(t, testenv.Program(t, program), nil, t.TempDir(), "redis", args...)
	r := framework.Dial(t, at)
	framework.Eventually(t, time.Minute, program, func() bool {
		err := r.Ping(t.Context()).Err()
		return err == nil || redis.HasErrorPrefix(err, "NOAUTH")
	})
	return at
}

func nodeWithLibraries(t *testing.T) string {
	if _, err := os.Stat("node/node_modules"); err != nil {
		testenv.Missing(t, "needs npm ci --prefix e2e/libraries/node")
	}
	return testenv.Program(t, "node")
}

// upstashOnRedis serves /pipeline, and /multi-exec without isolation, from a real Redis, which does not know Upstash's shebang flag.
func upstashOnRedis(t *testing.T) string {
	reference := framework.Dial(t, launchRedis(t))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var commands [][]any
		if err := json.NewDecoder(r.Body).Decode(&commands); err != nil {
			t.Error(err)
		}
		var replies []map[string]any
		for _, args := range commands {
			if args[0] == "eval" {
				args[1] = strings.Replace(args[1].(string), " flags=allow-key-locking", "", 1)
			}
			if result, err := reference.Do(r.Context(), args...).Result(); err != nil && err != redis.Nil {
				replies = append(replies, map[string]any{"error": err.Error()})
			} else {
				replies = append(replies, map[string]any{"result": result})
			}
		}
		json.NewEncoder(w).Encode(replies)
	}))
	t.Cleanup(server.Close)
	return server.URL
}
