package check

import (
	"fmt"
	"regexp"
	"slices"

	"limitd/jepsen/check/model"
)

// Replies are compared as flat lists of integers. parseReply makes that list from what a client
// received, and expectedReply makes it from a node's decision.

// Positions in the reply of CL.THROTTLE, whose times are in seconds.
const (
	throttleLimited = iota // 1 if denied
	throttleLimit
	throttleRemaining
	throttleRetryAfter
	throttleResetAfter
	throttleReplyLen
)

// Positions and lengths in the replies of the RL commands, whose times are in milliseconds:
//
//	RL.TAKE     allowed, limit, remaining, retry, reset, delay, time
//	RL.TAKEALL  allowed, denying part, retry, time; for each part: limit, remaining, retry, reset, delay
const (
	takeAllowed      = 0 // in both
	takeTime         = 6
	takeReplyLen     = 7
	takeAllTime      = 3
	takeAllHeaderLen = 4
	takeAllPartLen   = 5
)

// errorReply matches an error that a node sent, as opposed to an error of the connection.
var errorReply = regexp.MustCompile(`^[A-Z]+ `)

// parseReply sets o.reply or o.listed, and o.malformed if the reply does not fit the command.
func (o *op) parseReply() {
	reply := o.done.Reply
	if o.verb == verbList {
		o.listed, o.malformed = parseListReply(reply)
		return
	}
	o.reply = flattenIntegers(reply)
	wantLen := 1
	switch o.verb {
	case verbOther:
		return
	case verbFlush, verbFlushAll:
		wantLen = 0
		if reply != "OK" {
			o.malformed = "not OK"
		}
	case verbThrottle:
		wantLen = throttleReplyLen
	case verbTake:
		wantLen = takeReplyLen
	case verbTakeAll:
		wantLen = takeAllHeaderLen + takeAllPartLen*len(o.parts)
	case verbType: // becomes the reply of EXISTS
		o.reply = []int64{oneIf(reply == "limit")}
		if reply != "limit" && reply != "none" {
			o.malformed = "neither limit nor none"
		}
	}
	if len(o.reply) != wantLen {
		o.malformed = fmt.Sprintf("%d integers, not %d", len(o.reply), wantLen)
	}
}

// partReply returns the integers about part i in a well-formed reply of RL.TAKEALL.
func (o *op) partReply(i int) []int64 {
	first := takeAllHeaderLen + takeAllPartLen*i
	return o.reply[first : first+takeAllPartLen]
}

// flattenIntegers returns the integers in a reply, or nil if it has a string or an empty array.
func flattenIntegers(reply any) []int64 {
	switch reply := reply.(type) {
	case int64:
		return []int64{reply}
	case []any:
		var all []int64
		for _, element := range reply {
			integers := flattenIntegers(element)
			if integers == nil {
				return nil
			}
			all = append(all, integers...)
		}
		return all
	}
	return nil
}

// parseListReply returns the records in a reply of RL.LIST, or what is wrong with it.
func parseListReply(reply any) (listed []model.Listed, malformed string) {
	const fieldCount = 4 // algorithm, period, used, expires_in_ms
	elements, ok := reply.([]any)
	if !ok {
		return nil, "not an array"
	}
	for _, element := range elements {
		fields, _ := element.([]any)
		if len(fields) != fieldCount {
			return nil, fmt.Sprintf("%v is no algorithm, period, used and time", element)
		}
		algorithm, ok1 := fields[0].(string)
		period, ok2 := fields[1].(string)
		used, ok3 := fields[2].(int64)
		left, ok4 := fields[3].(int64)
		wellTyped := ok1 && ok2 && ok3 && ok4
		kind, err := model.KindOf(algorithm, period)
		if !wellTyped || err != nil {
			return nil, fmt.Sprintf("%v is no record", element)
		}
		listed = append(listed, model.Listed{Kind: kind, Used: used, Left: left})
	}
	return listed, ""
}

// expectedReply returns the reply that a command with verb v must get for this decision. It does
// not apply to RL.LIST, whose records are not traced.
func (d *decision) expectedReply(v verb) []int64 {
	c := d.call
	at := model.Ceil(d.replyTime, millisecond)
	switch v {
	case verbThrottle:
		answer := model.Answer{Allowed: c.Allowed, Remaining: c.Remaining, Retry: c.Retry, Reset: c.Reset}
		reply := answer.Reply(c.Burst)
		return reply[:]
	case verbTake:
		return []int64{oneIf(c.Allowed), c.Burst, c.Remaining, millis(c.Retry), millis(c.Reset), millis(c.Delay), at}
	case verbTakeAll:
		reply := []int64{oneIf(c.Allowed), c.N, millis(c.Retry), at}
		for i, p := range c.Parts {
			if i < len(d.parts) { // d.parts lacks any limit that did not parse
				reply = append(reply, d.parts[i].limit.Burst, p.Remaining, millis(p.Retry), millis(p.Reset), millis(p.Delay))
			}
		}
		return reply
	case verbType:
		return []int64{min(c.N, 1)}
	case verbTTL, verbPTTL:
		if c.N > 0 { // a time, and not the code for a missing key
			return []int64{model.Ceil(c.N, ttlUnit(v))}
		}
	case verbFlush, verbFlushAll:
		return nil
	}
	return []int64{c.N}
}

// listsExactly reports whether the reply of an RL.LIST has exactly these records of the model.
func (o *op) listsExactly(want []model.Listed) bool {
	return slices.EqualFunc(want, o.listed, func(want, got model.Listed) bool {
		want.Left = millis(want.Left)
		return want == got
	})
}

// ttlUnit returns the unit in which TTL or PTTL replies.
func ttlUnit(v verb) int64 {
	if v == verbPTTL {
		return millisecond
	}
	return second
}

// millis converts a duration as the RL commands do: to milliseconds rounded up, or -1 for never.
func millis(ns int64) int64 {
	if ns == model.Never {
		return -1
	}
	return model.Ceil(ns, millisecond)
}

func oneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}
