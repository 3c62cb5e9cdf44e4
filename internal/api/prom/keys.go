package prom

import (
	"fmt"
	"net/http"
	"strconv"

	"limitd/internal/policy"
)

const maxKeys = 100

// keysAskedFor returns how many of the busiest keys a scrape wants. It must ask, because a key
// can be a secret, and each one makes a new series.
func keysAskedFor(r *http.Request) (int, error) {
	if !r.URL.Query().Has("keys") {
		return 0, nil
	}
	n, err := strconv.Atoi(r.URL.Query().Get("keys"))
	if err != nil || n < 1 || n > maxKeys {
		return 0, fmt.Errorf("keys must be 1 to %d", maxKeys)
	}
	return n, nil
}

func (c collector) keysAndScripts(s scrape) {
	for _, db := range c.Service.Databases(c.user) {
		number := fmt.Sprint(db.DB)
		s.gauge("keys", "Plain keys.", float64(db.Keys), "db", number)
		s.gauge("keys_without_ttl", "Plain keys that never expire.", float64(db.Permanent), "db", number)
	}
	keys, scripts := c.Service.OwnTraffic(c.user, c.busiest)
	for _, k := range keys {
		s.gauge("key_recent_calls", "Calls on a busy key in the last 5 to 10 minutes.", float64(k.Calls), "db", fmt.Sprint(k.NS), "key", policy.Quote(k.Key))
	}
	for _, script := range scripts {
		s.counter("script_runs_total", "Runs of a script on the leader.", script.Total.Calls, "script", script.SHA)
		s.counter("script_errors_total", "Runs of a script that replied with an error.", script.Total.Errors, "script", script.SHA)
		s.seconds("script_seconds_total", "Time that the leader has spent in a script.", script.Total.Nanos, "script", script.SHA)
	}
}
