package redisimport

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Difference says how a key differs between the stores. It is empty if they agree.
type Difference string

const (
	LimitdLacks Difference = "limitd_lacks"
	RedisLacks  Difference = "redis_lacks"
	Behind      Difference = "behind" // limitd has a lower count, or a shorter TTL
	Ahead       Difference = "ahead"  // limitd has a higher count, or a longer TTL
	Unlike      Difference = "unlike" // the values differ, and neither is clearly the higher count

	NoTTLInLimitd  Difference = "no_ttl_in_limitd"
	NoTTLInRedis   Difference = "no_ttl_in_redis"
	OrphanInLimitd Difference = "orphan_in_limitd" // it has no TTL, and the other store lacks it
	OrphanInRedis  Difference = "orphan_in_redis"

	// These counts are over 1% apart, but within the tolerance. An import under traffic leaves a few. Many are a sign
	// that one of many instances bypasses the proxies.
	SlightlyBehind Difference = "slightly_behind"
	SlightlyAhead  Difference = "slightly_ahead"

	// Brief is any difference that expires within BriefFor. A call at the end of a window can fall into the next
	// one in the second store, so a healthy mirror has a few.
	Brief Difference = "brief"
)

const (
	// BriefFor covers the limits of a minute, of which a sliding window counter keeps two.
	BriefFor = 2 * time.Minute

	forever = time.Duration(math.MaxInt64)
	// settled is the TTL below which a slight difference can come from the time between the two reads.
	settled = 10 * time.Second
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
		if d := differ(r, l); d.isClear() { // a TTL would not be enough
			return d
		}
		return NoTTLInLimitd
	}
	return differInBoth(r, l)
}

// differStrictly is differ without a tolerance for values. A token bucket that is two calls ahead passes
// differ while it is full, and fails it once it is nearly empty.
func differStrictly(r, l state) Difference {
	switch {
	case (r.ttl - l.ttl).Abs() > sameExpiry:
		return Unlike
	case r.kind != l.kind:
		return differ(r, l)
	case r.kind == hashKind.name && r.length == l.length && maps.Equal(hashKind.elements(r.items), hashKind.elements(l.items)):
		return ""
	case r.length == l.length && slices.Equal(r.items, l.items):
		return ""
	}
	return Unlike
}

// differInBoth weighs the values and the TTLs of a key that both stores have.
func differInBoth(r, l state) Difference {
	d, inExpiry := differInValue(r, l), differInExpiry(r.ttl, l.ttl)
	// A store that has missed the first calls has a lower count, and a window that ends later. If it ends
	// much later, that store may instead have a lockout that the other lacks.
	muchLater := inExpiry != "" && max(r.ttl, l.ttl)/2 > min(r.ttl, l.ttl)
	isLower := d == Behind || d == SlightlyBehind
	switch {
	case muchLater && inExpiry == Ahead && isLower, muchLater && inExpiry == Behind && d == Ahead:
		return Unlike
	case d.isClear():
		return d.lasting(max(r.ttl, l.ttl))
	case inExpiry != "" && isLower:
		return Behind
	case inExpiry != "":
		return inExpiry
	}
	if r.ttl < settled || (d == SlightlyAhead && l.ttl <= BriefFor) {
		return ""
	}
	return d
}

func (d Difference) isClear() bool { return d == Behind || d == Ahead || d == Unlike }

var opposite = map[Difference]Difference{Ahead: Behind, Behind: Ahead, SlightlyAhead: SlightlyBehind, SlightlyBehind: SlightlyAhead}

// of corrects d for the keys in which Redisson and Spring Cloud Gateway store the units that remain.
func (d Difference) of(key string) Difference {
	remains := strings.HasSuffix(key, "}:value") || strings.HasSuffix(key, "}.tokens")
	if remains {
		return cmp.Or(opposite[d], d)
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
		if differInText(cmp.Or(a[field[0]], "0").(string), cmp.Or(b[field[0]], "0").(string)).isClear() {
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
	size := max(math.Abs(r), math.Abs(l))
	tolerance := max(1, size/10)
	for perSecond := 1.0; perSecond <= 1e9; perSecond *= 1000 {
		if year := 1970 + size/perSecond/(365*86400); year > 2025 && year < 2050 { // it seems to be a date
			tolerance = BriefFor.Seconds() * perSecond
		}
	}
	switch {
	case r-l > tolerance:
		return Behind
	case l-r > tolerance:
		return Ahead
	case r-l >= max(1, size/100):
		return SlightlyBehind
	case l-r > max(1, size/100):
		return SlightlyAhead
	}
	return ""
}

// differInExpiry compares the TTLs of keys whose values are close. For a lockout or GCRA, the TTL is the count.
func differInExpiry(r, l time.Duration) Difference {
	switch {
	case (r - l).Abs() <= max(BriefFor, r/10, l/10):
		return ""
	case l > r:
		return Ahead
	}
	return Behind
}
