// Package envoyconf maps Envoy's descriptors to policy attributes, and converts the YAML
// configuration of envoyproxy/ratelimit to a policy document.
//
// The main differences from envoyproxy/ratelimit are:
//
//   - A denied request charges no descriptor, unless you add charge = "always".
//   - A descriptor's hits_addend of 0 is denied when nothing is left.
//   - Shadow and unlimited descriptors have no remaining count.
//   - Rates are capped at 1,000,000,000 a second.
//   - quota_mode becomes an ordinary limit.
package envoyconf

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"limitd/internal/policy"
)

// Shape is the attribute that lists a descriptor's attribute names in order, with commas.
const Shape = "descriptor"

// Name returns text if it can name a policy or rule, and otherwise a valid name with a hash.
func Name(text string) string {
	if policy.ValidName(text) {
		return text
	}
	return hashed(text)
}

func hashed(text string) string {
	plain := strings.Map(func(r rune) rune {
		if policy.ValidName(string(r)) {
			return r
		}
		return '_'
	}, text)
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%.50s-%x", plain, sum[:4])
}

// Attribute names the entry that follows earlier ones in a descriptor. A repeated key
// becomes key:2, key:3 and so on.
func Attribute(key string, earlier []string) string {
	if key = Name(key); strings.HasSuffix(key, ".net") { // the suffix means a subnet
		key = hashed(key)
	}
	name := key
	for n := 2; name == Shape || slices.Contains(earlier, name); n++ {
		name = Name(key + ":" + strconv.Itoa(n))
	}
	return name
}

// UnitSeconds is the length of each of Envoy's units.
var UnitSeconds = map[string]int64{
	"SECOND": 1, "MINUTE": 60, "HOUR": 3600, "DAY": 86400, "WEEK": 7 * 86400, "MONTH": 30 * 86400, "YEAR": 365 * 86400,
}

// maxRate is the most requests a second that a limit may have.
const maxRate = 1_000_000_000

// Limit returns the limit expression for requests in multiplier units. Envoy Gateway writes
// 4294967295 a second for "no limit", so higher rates than maxRate are lowered to it.
func Limit(requests uint32, unit string, multiplier uint32) (string, error) {
	seconds := UnitSeconds[strings.ToUpper(unit)] * int64(max(1, multiplier))
	if seconds == 0 {
		return "", fmt.Errorf("unit %.32q is not second, minute, hour, day, week, month or year", unit)
	}
	return fmt.Sprintf("fixed:%d/%ds", min(int64(requests), min(seconds, 5)*maxRate), seconds), nil
}
