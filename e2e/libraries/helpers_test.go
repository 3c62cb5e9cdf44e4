//go:build libraries

package libraries

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/testutil/launch"
)

// launchRedis starts a redis-server and returns its address.
func launchRedis(t *testing.T, args ...string) string {
	return launch.Redis(t, "redis-server", args...)
}

func nodeWithLibraries(t *testing.T) string { return framework.NeedNodeJS(t, "e2e/libraries/node") }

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
