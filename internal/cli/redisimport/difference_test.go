package redisimport

import (
	"strings"
	"testing"
	"time"
)

func TestDiffer(t *testing.T) {
	const day = 24 * time.Hour
	text := func(value string, ttl time.Duration) state {
		return state{"string", ttl, int64(len(value)), []string{value}}
	}
	hash := func(items string) state { return state{"hash", day, 2, strings.Fields(items)} }
	log := func(n int64) state { return state{"zset", day, n, nil} }
	for name, c := range map[string]struct {
		redis, limitd state
		want          Difference
	}{
		"one call":           {text("3", day), text("2", day), SlightlyBehind},
		"two calls":          {text("3", day), text("1", day), Behind},
		"a tenth":            {text("1000", day), text("900", day), SlightlyBehind},
		"slightly more":      {text("1000", day), text("1100", day), SlightlyAhead},
		"repeated call":      {text("2", day), text("3", day), ""},
		"busy second":        {text("100", time.Second), text("95", time.Second), ""},
		"extended in limitd": {text("4", time.Minute), text("4", day), Ahead},
		"locked until":       {hash("until 1798086400000"), hash("until 1798000000000"), Unlike},
		"over a tenth":       {text("1000", day), text("899", day), Behind},
		"evicted":            {text("1", day), text("500", 20*time.Hour), Ahead},
		"lockout":            {text("1", BriefFor+1), state{}, LimitdLacks},
		"short lockout":      {text("1", BriefFor), state{}, Brief},
		"end of a window":    {text("1", time.Minute), text("500", time.Second), Brief},
		"blocked in Redis":   {text("6", day), text("10", time.Hour), Unlike},
		"blocked in limitd":  {text("7", time.Hour), text("6", day), Unlike},
		"extended lockout":   {text("4", day), text("4", time.Minute), Behind},
		"later window":       {text("2", 20*time.Hour), text("1", day), Behind},
		"GCRA":               {text("315000000.1", day), text("315000000.2", day), ""},
		"GCRA evicted":       {text("315000000", time.Hour), text("315082800", day), Ahead},
		"redis-cell":         {text("1798000000000000000", day), state{kind: "limit", ttl: day}, ""},
		"redis-cell behind":  {text("1798000000000000000", day), state{kind: "limit", ttl: time.Hour}, Behind},
		"blob":               {text("a", day), text("b", day), Unlike},
		"log":                {log(9), log(3), Behind},
		"type":               {log(1), text("1", day), Unlike},
		"bucket":             {hash("tokens 5 at 1798000000"), hash("at 1798000001 tokens 5.01"), ""},
		"fuller bucket":      {hash("tokens 0 at 1798000000"), hash("tokens 50 at 1798000000"), Unlike},
		"lost EXPIRE":        {text("1", time.Minute), text("70", forever), NoTTLInLimitd},
		"lost more":          {text("70", day), text("1", forever), Behind},
		"permanent":          {text("1", forever), text("1", forever), ""},
	} {
		if got := differ(c.redis, c.limitd); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestMoreRemainingUnitsAreALowerCount(t *testing.T) {
	for key, want := range map[string]Difference{"{quota:ann}:value": Behind, "request_rate_limiter.{ann}.tokens": Behind, "quota:ann": Ahead} {
		if got := differInText("0", "50").of(key); got != want {
			t.Errorf("%s: got %q, want %q", key, got, want)
		}
	}
}
