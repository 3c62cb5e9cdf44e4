package resp

import (
	"errors"

	"limitd/algo"
	"limitd/internal/syntax"
	"limitd/internal/wire"
	"limitd/limiter"
)

// throttleUsage is redis-cell's usage line.
const throttleUsage = "ERR Usage: cl.throttle <key> <max_burst> <count per period> <period> [<quantity>]"

// throttle gathers the call of CL.THROTTLE key max_burst count period [quantity]. It reports errors
// in redis-cell's order: the number of arguments, then each integer's syntax from left to right, and
// then their values. The key's length is checked before the integers.
//
// Unlike redis-cell 0.4 and later, limitd:
//
//   - rounds seconds up, so a denial never says 0;
//   - enforces rates above 1,000 a second, and reports remaining exactly;
//   - writes nothing for a quantity of 0, and refunds a negative one up to a full bucket;
//   - denies every call with a max_burst of -1, and refuses other negative or overflowing numbers;
//   - begins errors with -ERR instead of -Cell error:;
//   - does not store a bucket as a string, so GET, EXPIRE, RENAME and DUMP do not work on its key.
func throttle(c *client, args [][]byte) error {
	if len(args) > 6 {
		return errors.New(throttleUsage[len("ERR "):])
	}
	if err := c.srv.svc.CheckKeys(args[1]); err != nil {
		return err
	}
	limit, cost, err := syntax.Throttle(args[2:])
	if err != nil {
		return err
	}
	call := c.call(verdict)
	call.Op, call.Key, call.Limit, call.Cost = limiter.Take, args[1], limit, cost
	return nil
}

var verdict = &form{func(dst []byte, c *limiter.Call) []byte { return appendThrottle(dst, &c.Verdict) }}

// appendThrottle renders the reply of CL.THROTTLE: limited, limit, remaining,
// retry_after and reset_after in seconds, rounded up; retry_after is -1 when the
// call was allowed and when it can never pass.
func appendThrottle(dst []byte, v *algo.Verdict) []byte {
	retry := int64(-1)
	if v.Allowed {
		dst = append(dst, "*5\r\n:0\r\n"...)
	} else {
		dst = append(dst, "*5\r\n:1\r\n"...)
		if v.RetryAfter != algo.Never {
			retry = algo.CeilSeconds(v.RetryAfter)
		}
	}
	dst = wire.AppendInt(dst, v.Limit)
	dst = wire.AppendInt(dst, v.Remaining)
	dst = wire.AppendInt(dst, retry)
	return wire.AppendInt(dst, algo.CeilSeconds(v.ResetAfter))
}
