package resp

import (
	"github.com/tidwall/redcon"

	"limitd/internal/data"
	"limitd/limiter"
	"limitd/resp/internal/wire"
)

// renderer turns pending replies and their answered calls into bytes.
type renderer struct {
	c          *client
	refused    error // why the service ran none of the calls
	from       int   // where the next literal begins
	failed     bool  // a call has failed
	resendable bool  // set at the first failure
}

func (r *renderer) append(out []byte, list []pending, calls []limiter.Call) []byte {
	c := r.c
	for i := 0; i < len(list); i++ {
		p := list[i]
		switch p.form {
		case literal:
			out, r.from = append(out, c.s.literals[r.from:p.end]...), p.end
			continue
		case deferred:
			out = c.runDeferred(out, &c.s.deferred[p.end])
			continue
		}
		call, start := &calls[0], len(out)
		calls = calls[1:]
		var inner []pending // the replies of a transaction
		if p.form == executed {
			inner, i = list[i+1:i+1+p.end], i+p.end
		}
		switch {
		case p.form == unheard:
			continue
		case call.Status != limiter.OK || r.refused != nil:
			out = r.appendFailure(out, call, inner)
		case p.form == typed:
			out = c.p().appendTyped(out, &call.Body.Reply)
		case p.form == executed:
			failed := r.failed
			out = r.append(out, inner, call.Body.Calls)
			r.failed = failed
		default:
			out = p.form.render(out, call)
		}
		if out[start] == '-' {
			c.erred(c.srv.table.all[p.cmd], out[start:])
		}
	}
	return out
}

// appendFailure renders the error of a call, in place of the replies in skipped.
func (r *renderer) appendFailure(out []byte, call *limiter.Call, skipped []pending) []byte {
	for _, p := range skipped {
		if p.form == literal {
			r.from = p.end
		}
	}
	if !r.failed {
		r.failed, r.resendable = true, r.c.batch.resendable()
	}
	if r.refused != nil {
		return redcon.AppendError(out, refusal(r.refused))
	}
	if call.Op == limiter.Exec && call.Status == limiter.Conflict {
		return r.c.p().nullArray(out)
	}
	if triggersResend(call.Status) && !r.resendable {
		return redcon.AppendError(out, withoutResend(call.ErrorText()))
	}
	return redcon.AppendError(out, call.ErrorText())
}

// appendTyped renders the reply of a generic command.
func (p proto) appendTyped(dst []byte, v *limiter.Reply) []byte {
	switch v.Type {
	case limiter.ReplyInt:
		return wire.AppendInt(dst, v.Int)
	case limiter.ReplyBulk:
		return redcon.AppendBulkString(dst, v.Text)
	case limiter.ReplyStatus:
		return redcon.AppendString(dst, v.Text)
	case limiter.ReplyError:
		return redcon.AppendError(dst, v.Text)
	case data.ReplyDouble:
		if p == 3 {
			return append(append(append(dst, ','), v.Text...), "\r\n"...)
		}
		return redcon.AppendBulkString(dst, v.Text)
	case data.ReplyNullArray:
		return p.nullArray(dst)
	case limiter.ReplyArray, data.ReplyMap, data.ReplyPairs:
		paired := v.Type == data.ReplyPairs && p == 3
		if v.Type == data.ReplyMap {
			dst = p.mapOf(dst, len(v.Items)/2)
		} else {
			dst = redcon.AppendArray(dst, len(v.Items)>>oneIf(paired))
		}
		for i := range v.Items {
			if paired && i%2 == 0 {
				dst = redcon.AppendArray(dst, 2)
			}
			dst = p.appendTyped(dst, &v.Items[i])
		}
		return dst
	}
	return p.null(dst)
}
