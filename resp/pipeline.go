package resp

import (
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/store/data"
	"limitd/internal/wire"
	"limitd/limiter"
)

// Replies leave in the order of the commands. To gather a call is to add it to the batch that settle
// later passes to the limiter. Until a call has been gathered, each reply goes straight into the
// output. After that, the replies wait in a list of pending ones. Each is either a call, which is
// rendered once it is answered, or a literal, which is a reply that is rendered already.

// form is how a reply is rendered. A command with a reply of its own declares one.
type form struct {
	render func(dst []byte, call *limiter.Call) []byte // the same in RESP2 and RESP3
}

// The forms that the renderer handles itself.
var (
	literal   = &form{} // rendered already
	unheard   = &form{} // no reply is sent, after CLIENT REPLY OFF or SKIP
	typed     = &form{} // as the limiter.Reply says
	published = &form{} // as typed, but a number is that of the receivers on this node
	executed  = &form{} // EXEC's array; the next pending.end replies are its elements
	deferred  = &form{} // by running the command scratch.deferred[end]
)

// The forms of calls that are answered with a number.
var (
	number  = &form{func(dst []byte, c *limiter.Call) []byte { return redcon.AppendInt(dst, c.N) }}
	kind    = &form{func(dst []byte, c *limiter.Call) []byte { return redcon.AppendString(dst, limiter.TypeName(c.N)) }}
	seconds = &form{func(dst []byte, c *limiter.Call) []byte { return redcon.AppendInt(dst, limiter.TTLSeconds(c.N)) }}
	millis  = &form{func(dst []byte, c *limiter.Call) []byte { return redcon.AppendInt(dst, limiter.TTLMillis(c.N)) }}
	okay    = &form{func(dst []byte, _ *limiter.Call) []byte { return redcon.AppendOK(dst) }}
)

// pending is a reply that is to come, in the order of the commands.
type pending struct {
	form *form
	cmd  uint16 // of a call: the index of its command
	end  int    // of a literal: where it ends in literals; it begins where the one before ends
}

// call adds an empty call in the connection's namespace to the batch, for the caller to fill in.
// Its answer will be rendered in the form r.
func (c *client) call(r *form) *limiter.Call {
	if c.mute || c.skip {
		r = unheard
	}
	c.s.pending = append(c.s.pending, pending{form: r, cmd: uint16(c.stats.command.index)})
	call := c.s.chunk.Add()
	call.NS = uint8(c.db.Load())
	call.Tag, c.tag = c.tag, 0
	c.extraBytes += c.patterns
	return call
}

// verify takes back the call that was gathered last if it is invalid or forbidden. The
// service would refuse the whole batch for it.
func (c *client) verify(call *limiter.Call) error {
	err := c.srv.svc.Verify(c.user(), call)
	if s := c.s; err != nil {
		s.pending, s.chunk.Calls = s.pending[:len(s.pending)-1], s.chunk.Calls[:len(s.chunk.Calls)-1]
	}
	return err
}

// gather gathers and verifies a call that has only an operation and a body.
func (c *client) gather(r *form, from limiter.Call) error {
	call := c.call(r)
	call.Op, call.Body = from.Op, from.Body
	return c.verify(call)
}

// generic returns a handler that passes a command's arguments to the limiter command name.
func generic(name string) func(*client, [][]byte) error {
	first := []byte(name)
	return func(c *client, args [][]byte) error {
		cmd := c.stats.command
		if err := c.srv.svc.CheckKeys(cmd.keys(args)...); err != nil {
			return err
		}
		args = args[1+oneIf(cmd.sub() != ""):]
		call := c.call(typed)
		call.Op, call.Body = limiter.Command, c.s.chunk.NewCommand(first, args...)
		return nil
	}
}

// begin returns the buffer for a reply: the output, or literals while earlier calls are unanswered.
// Append the reply, and pass the result to reply.
func (c *client) begin() []byte {
	if len(c.s.pending) == 0 {
		return c.s.out
	}
	return c.s.literals
}

// reply stores dst, which is begin's buffer with one reply appended.
func (c *client) reply(dst []byte) {
	at := &c.s.literals
	if len(c.s.pending) == 0 {
		at = &c.s.out
	}
	if start := len(*at); c.mute || c.skip {
		if !c.ignoreMute {
			dst = dst[:start]
		}
		c.ignoreMute = false
	} else if len(dst) > start && dst[start] == '-' {
		c.erred(c.stats.command, dst[start:])
	}
	*at = dst
	if at == &c.s.literals {
		c.s.pending = append(c.s.pending, pending{form: literal, end: len(dst)})
	}
}

func (c *client) fail(text string) {
	c.reply(redcon.AppendError(c.begin(), text))
}

// settle passes the gathered calls to the service, waits for their answers, and appends all pending
// replies to the output in order. It reports whether all calls succeeded.
func (c *client) settle() bool { return c.settleWithin(0) }

// settleWithin is settle with a time to wait for admission. If wait is not 0, the batch must have
// exactly one call.
func (c *client) settleWithin(wait time.Duration) bool {
	s := c.s
	if len(s.pending) == 0 {
		return true
	}
	r := renderer{c: c}
	if len(s.chunk.Calls) > 0 {
		r.refused = c.submit(wait)
		if r.refused == nil {
			c.batch.note(s.chunk.Calls)
		}
	}
	s.out = r.append(s.out, s.pending, s.chunk.Calls)
	s.settled()
	return !r.failed
}

// submit has the gathered calls answered, or returns why none of them was run.
func (c *client) submit(wait time.Duration) error {
	c.permit.release()
	if c.proxied.staged {
		c.srv.svc.Finish(c.user(), &c.s.chunk)
		return nil
	}
	if c.proxied.running {
		c.noteSubmitted()
	}
	c.addressCalls()
	if wait > 0 {
		return c.wait(wait)
	}
	return c.srv.svc.Do(c.user(), &c.s.chunk)
}

// addressCalls adds to the gathered calls what the limiter must know about their client.
func (c *client) addressCalls() {
	c.s.chunk.Receipts = &c.receipts
	c.s.chunk.Routed = c.front != nil
	if c.proxied.running {
		c.s.chunk.Attempt = &c.proxied.attempt
	}
}

// flush updates the statistics and writes the replies. A failed write ends the connection.
func (c *client) flush() error {
	if c.proxied.running {
		return nil // the replies of an RL.BATCH leave together
	}
	c.stats.bytesOut = uint64(len(c.s.out))
	c.count()
	defer c.inbox.resume()
	if len(c.s.out) == 0 {
		return nil
	}
	_, err := c.out.Write(c.s.out)
	c.s.out = c.s.out[:0]
	if err != nil {
		c.quit = err
	}
	return err
}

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
			if p.form == executed {
				out, start = c.exposeFailedExec(out, start, call.Status)
			}
		case p.form == typed && call.Body.Reply.Type == limiter.ReplyError: // a script without declared keys may be at the wrong shard
			out = redcon.AppendError(out, c.front.redirect(call.Body.Reply.Text))
		case p.form == typed:
			out = c.p().appendTyped(out, &call.Body.Reply)
		case p.form == published:
			out = c.appendReceivers(out, call.Body)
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
	if triggersResend(call.Status) {
		return redcon.AppendError(out, r.c.outageError(call.ErrorText(), r.resendable))
	}
	return redcon.AppendError(out, r.c.front.redirect(call.ErrorText()))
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
	case limiter.ReplyArray, data.ReplyMap, data.ReplyPairs, data.ReplySet:
		paired := v.Type == data.ReplyPairs && p == 3
		if v.Type == data.ReplyMap {
			dst = p.mapOf(dst, len(v.Items)/2)
		} else if v.Type == data.ReplySet {
			dst = p.set(dst, len(v.Items))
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
