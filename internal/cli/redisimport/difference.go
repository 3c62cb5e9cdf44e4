package redisimport

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Difference says how a key clearly differs between the stores. It is empty if they agree.
type Difference string

const (
	LimitdLacks Difference = "limitd_lacks"
	RedisLacks  Difference = "redis_lacks"
	Behind      Difference = "behind" // limitd has a lower count, or only another expiry
	Ahead       Difference = "ahead"  // limitd has a higher count
	Unlike      Difference = "unlike" // the values differ, and are no plain counts

	NoTTLInLimitd  Difference = "no_ttl_in_limitd"
	NoTTLInRedis   Difference = "no_ttl_in_redis"
	OrphanInLimitd Difference = "orphan_in_limitd" // it has no TTL, and the other store lacks it
	OrphanInRedis  Difference = "orphan_in_redis"

	// Brief is any difference that expires within BriefFor. A call at the end of a window can fall into the next
	// one in the second store, so a healthy mirror has a few.
	Brief Difference = "brief"
)

const (
	// BriefFor covers the limits of a minute, of which a sliding window counter keeps two.
	BriefFor = 2 * time.Minute

	forever = time.Duration(math.MaxInt64)
	// minTimestamp is below the seconds since 1970, and those since redis_rate's epoch in 2017.
	minTimestamp = 1e8
)

// state is what is compared of a key in one store.
type state struct {
	kind   string // as TYPE gives it; empty if the key is absent
	ttl    time.Duration
	length int64
	items  []string // of a small string or hash
}

// differ compares a key in Redis with the same in limitd.
func differ(r, l state) Difference {
	switch {
	case r.kind == "" && l.kind == "":
		return ""
	case l.kind == "" && r.ttl == forever:
		return OrphanInRedis
	case l.kind == "":
		return LimitdLacks.lasting(r.ttl)
	case r.kind == "" && l.ttl == forever:
		return OrphanInLimitd
	case r.kind == "":
		return RedisLacks.lasting(l.ttl)
	case r.ttl == forever && l.ttl != forever:
		return NoTTLInRedis
	case l.ttl == forever && r.ttl != forever:
		l.ttl = r.ttl
		if d := differ(r, l); d != "" && d != Brief { // a TTL would not be enough
			return d
		}
		return NoTTLInLimitd
	}
	switch d := differInValue(r, l); d {
	case Behind:
		return d.lasting(r.ttl)
	case Ahead:
		return d.lasting(l.ttl)
	case Unlike:
		return d.lasting(max(r.ttl, l.ttl))
	}
	return differInExpiry(r, l)
}

// of corrects d for the keys in which Redisson and Spring Cloud Gateway store the units that remain.
func (d Difference) of(key string) Difference {
	remains := strings.HasSuffix(key, "}:value") || strings.HasSuffix(key, "}.tokens")
	switch {
	case remains && d == Ahead:
		return Behind
	case remains && d == Behind:
		return Ahead
	}
	return d
}

// lasting returns d, unless it expires soon.
func (d Difference) lasting(ttl time.Duration) Difference {
	if ttl <= BriefFor {
		return Brief
	}
	return d
}

func differInValue(r, l state) Difference {
	switch {
	case r.kind == stringKind.name && l.kind == cellKind.name:
		return ""
	case r.kind != l.kind:
		return Unlike
	case r.items == nil || l.items == nil:
		return differInCount(float64(r.length), float64(l.length))
	case r.kind == stringKind.name:
		return differInText(r.items[0], l.items[0])
	}
	// A hash is often a token bucket, in which a higher number means fewer calls.
	a, b := hashKind.elements(r.items), hashKind.elements(l.items)
	for field := range slices.Chunk(slices.Concat(r.items, l.items), 2) {
		if differInText(cmp.Or(a[field[0]], "0").(string), cmp.Or(b[field[0]], "0").(string)) != "" {
			return Unlike
		}
	}
	return ""
}

func differInText(inRedis, inLimitd string) Difference {
	if inRedis == inLimitd {
		return ""
	}
	r, rErr := strconv.ParseFloat(inRedis, 64)
	l, lErr := strconv.ParseFloat(inLimitd, 64)
	if rErr != nil || lErr != nil {
		return Unlike
	}
	return differInCount(r, l)
}

// differInCount allows for calls that are under way, or that have raced with an import.
func differInCount(r, l float64) Difference {
	switch {
	case math.Abs(r-l) <= max(1, math.Abs(r)/10, math.Abs(l)/10):
		return ""
	case l > r:
		return Ahead
	}
	return Behind
}

// differInExpiry compares keys whose values are close. GCRA stores a time, and only its TTL shows how much is spent.
func differInExpiry(r, l state) Difference {
	if (r.ttl - l.ttl).Abs() <= max(BriefFor, r.ttl/10, l.ttl/10) {
		return ""
	}
	value, _ := strconv.ParseFloat(strings.Join(r.items, " "), 64)
	if value > minTimestamp && l.ttl > r.ttl {
		return Ahead
	}
	return Behind
}
