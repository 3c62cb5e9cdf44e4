package resp

import (
	"bytes"

	"github.com/tidwall/redcon"

	"limitd/algo"
	"limitd/limiter"
	"limitd/resp/internal/wire"
)

var taken = &form{appendTaken}

// appendTaken is the reply of RL.TAKE: allowed, limit, remaining, retry_after_ms,
// reset_after_ms, delay_ms, at_ms, with TRACE the origin, with WITHCOUNT the units refunded.
// The same in RESP2 and RESP3.
func appendTaken(dst []byte, call *limiter.Call) []byte {
	v := &call.Verdict
	if call.Traced || call.CountRefund {
		dst = append(dst, "*8\r\n"...)
	} else {
		dst = append(dst, "*7\r\n"...)
	}
	dst = wire.AppendInt(dst, int64(oneIf(v.Allowed)))
	dst = appendLimitOf(dst, v)
	dst = wire.AppendInt(dst, ceilMS(call.At))
	if call.CountRefund {
		dst = wire.AppendInt(dst, call.N)
	} else if call.Traced {
		dst = appendOrigin(dst, call)
	}
	return dst
}

var takenAll = &form{appendTakenAll}

// appendTakenAll is the reply of RL.TAKEALL: allowed, denied_by, retry_after_ms, at_ms,
// and for each limit limit, remaining, retry_after_ms, reset_after_ms, delay_ms; with TRACE the origin.
func appendTakenAll(dst []byte, call *limiter.Call) []byte {
	dst = redcon.AppendArray(dst, 4+len(call.Parts)+oneIf(call.Traced))
	dst = wire.AppendInt(dst, int64(oneIf(call.Verdict.Allowed)))
	dst = wire.AppendInt(dst, call.N)
	dst = wire.AppendInt(dst, limiter.Millis(call.Verdict.RetryAfter))
	dst = wire.AppendInt(dst, ceilMS(call.At))
	for i := range call.Parts {
		dst = append(dst, "*5\r\n"...)
		dst = appendLimitOf(dst, &call.Parts[i].Verdict)
	}
	if call.Traced {
		dst = appendOrigin(dst, call)
	}
	return dst
}

// appendLimitOf is limit, remaining, retry_after_ms, reset_after_ms, delay_ms.
func appendLimitOf(dst []byte, v *algo.Verdict) []byte {
	dst = wire.AppendInt(dst, v.Limit)
	dst = wire.AppendInt(dst, v.Remaining)
	dst = wire.AppendInt(dst, limiter.Millis(v.RetryAfter))
	dst = wire.AppendInt(dst, limiter.Millis(v.ResetAfter))
	return wire.AppendInt(dst, limiter.Millis(v.Delay))
}

var listed = &form{appendListed}

// appendListed is the reply of RL.LIST: for each record algorithm, period (of
// calendar windows with their options), used, expires_in_ms.
func appendListed(dst []byte, call *limiter.Call) []byte {
	dst = redcon.AppendArray(dst, len(call.Parts))
	for i := range call.Parts {
		p := &call.Parts[i]
		name, period := "unknown", ""
		ident, held := bytes.CutPrefix(p.Ident, []byte{algo.HeldKind})
		if id, err := algo.ReadIdent(ident); err == nil {
			name, period = id.Algorithm.Name(), id.String()
		}
		if held {
			name = "held:" + name
		}
		dst = redcon.AppendArray(dst, 4)
		dst = redcon.AppendBulkString(dst, name)
		dst = redcon.AppendBulkString(dst, period)
		dst = wire.AppendInt(dst, p.N)
		dst = wire.AppendInt(dst, limiter.Millis(p.Verdict.ResetAfter))
	}
	return dst
}
