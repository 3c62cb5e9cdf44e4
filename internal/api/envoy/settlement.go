package envoy

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	common "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"limitd/internal/policy"
	"limitd/limiter"
)

// readSettlement reads Envoy's second call. The hold has no name if the first call made none.
//
// A fault never makes a request free: with an error, the hold is still returned. A result that
// cannot be read is a failure, and a cost that cannot be read is left at its estimate.
func readSettlement(q *rls.RateLimitRequest) (h limiter.Hold, fault error) {
	h.Outcome = limiter.Failure
	for _, d := range q.Descriptors {
		var err error
		switch {
		case valuesOf(d, settleEntry) != nil:
			err = readResult(&h, d)
		case valuesOf(d, costEntry) != nil:
			err = readCost(&h, d)
		default:
			err = cmp.Or(strayEntry(&rls.RateLimitRequest{Descriptors: []*common.RateLimitDescriptor{d}}, nil),
				badEntry("a request with %s or %s checks nothing; move its other descriptors to another rate limit filter", settleEntry, costEntry))
		}
		fault = cmp.Or(fault, err)
	}
	if !slices.ContainsFunc(h.Costs, func(c limiter.ActualCost) bool { return c.Units > 0 }) {
		h.Costs = nil // some providers state a usage of 0 in every chunk but the last
	}
	if h.Action == limiter.Cancel {
		h.Outcome, h.Costs = limiter.NoOutcome, nil
	}
	return h, fault
}

func valuesOf(d *common.RateLimitDescriptor, key string) (values []string) {
	for _, e := range d.Entries {
		if e.Key == key {
			values = append(values, e.Value)
		}
	}
	return values
}

// checkEntries allows each of the keys once, and requires a hits_addend. The first key names the descriptor.
func checkEntries(d *common.RateLimitDescriptor, keys ...string) error {
	for _, e := range d.Entries {
		if !slices.Contains(keys, e.Key) {
			return badEntry("%.64q does not belong in the descriptor that has %s", e.Key, keys[0])
		}
		if len(valuesOf(d, e.Key)) > 1 {
			return badEntry("%s is given twice", e.Key)
		}
	}
	if d.HitsAddend == nil || d.IsNegativeHits {
		return badEntry("the descriptor that has %s needs a hits_addend that is not negative; Envoy sends one only from a RateLimitPerRoute", keys[0])
	}
	return nil
}

func readResult(h *limiter.Hold, d *common.RateLimitDescriptor) error {
	if h.Name != nil {
		return badEntry("%s is given twice", settleEntry)
	}
	name := valuesOf(d, settleEntry)[0]
	if name == "" || len(name) > limiter.MaxID {
		return badEntry("%s is %.64q, which is not the name of a hold", settleEntry, name)
	}
	h.Name = []byte(name)
	if err := checkEntries(d, settleEntry, okEntry, freeEntry); err != nil {
		return err
	}
	status := d.HitsAddend.Value
	ok, okErr := listsStatus(d, okEntry, status)
	free, freeErr := listsStatus(d, freeEntry, status)
	switch err := cmp.Or(okErr, freeErr); {
	case err != nil:
		return err
	case status != 0 && !isStatus(status):
		return badEntry("the hits_addend of %s is %d; it must be %%RESPONSE_CODE%%", settleEntry, status)
	case ok && free:
		return badEntry("the status %d is in both %s and %s", status, okEntry, freeEntry)
	case ok:
		h.Outcome = limiter.Success
	case free:
		h.Action = limiter.Cancel
	}
	return nil
}

// isStatus leaves out 0, which stands for a hang-up before the headers. That is always a failure.
func isStatus(n uint64) bool { return n >= 100 && n <= 599 }

// listsStatus reports whether an entry such as "200-299,304" has a status.
func listsStatus(d *common.RateLimitDescriptor, key string, status uint64) (listed bool, err error) {
	for _, list := range valuesOf(d, key) {
		for item := range strings.SplitSeq(list, ",") {
			from, to, isRange := strings.Cut(item, "-")
			if !isRange {
				to = from
			}
			first, _ := strconv.ParseUint(strings.TrimSpace(from), 10, 64)
			last, _ := strconv.ParseUint(strings.TrimSpace(to), 10, 64)
			if !isStatus(first) || !isStatus(last) || first > last {
				return false, badEntry("%s is %.64q; write statuses from 100 to 599, such as 200-299,304", key, list)
			}
			if first <= status && status <= last {
				listed = true
			}
		}
	}
	return listed, nil
}

func readCost(h *limiter.Hold, d *common.RateLimitDescriptor) error {
	if err := checkEntries(d, costEntry); err != nil {
		return err
	}
	name := d.Entries[0].Value
	if !policy.ValidName(name) {
		return badEntry("%s is %.64q, which is not the name of an attribute", costEntry, name)
	}
	if slices.ContainsFunc(h.Costs, func(c limiter.ActualCost) bool { return c.For == name }) {
		return badEntry("%s = %s is given twice", costEntry, name)
	}
	h.Costs = append(h.Costs, limiter.ActualCost{For: name, Units: int64(min(d.HitsAddend.Value, math.MaxInt64))})
	return nil
}
