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
		s.gauge(plainKeys, float64(db.Keys), number)
		s.gauge(keysWithoutTTL, float64(db.Permanent), number)
	}
	keys, scripts := c.Service.OwnTraffic(c.user, c.busiest)
	for _, k := range keys {
		s.gauge(keyRecentCalls, float64(k.Calls), fmt.Sprint(k.NS), policy.Quote(k.Key))
	}
	for _, script := range scripts {
		s.counter(scriptRunsTotal, script.Total.Calls, script.SHA)
		s.counter(scriptErrorsTotal, script.Total.Errors, script.SHA)
		s.seconds(scriptSecondsTotal, script.Total.Nanos, script.SHA)
	}
}
