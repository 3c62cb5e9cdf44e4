package resp

import (
	"limitd/internal/proxy/link"
	"limitd/limiter"
)

// Some clients, such as go-redis, send a whole pipeline again when a reply begins with
// TRYAGAIN, CLUSTERDOWN or LOADING. That would charge its other calls twice. These errors
// are therefore sent only when nothing in the pipeline may have been charged. Otherwise the
// prefix is BUSY, which also means "not charged" and which no client retries.
//
// The protocol does not mark the end of a pipeline. It is taken to continue for as long as
// more input has arrived by the time a reply is made.

// batch is what a connection knows about the pipeline that it is answering. Despite its name, it is
// not the batch of calls, which is scratch.chunk. One pipeline can span several of those.
type batch struct {
	changed bool        // an answered call changed state or is in doubt
	unread  int         // bytes that were read and not executed yet
	more    bool        // a transaction, or a call with WAIT, is about to be gathered
	filled  bool        // the last read filled its buffer
	arrived func() bool // reports whether input waits in the socket; may be nil

	loneExec bool // see wire.IsLoneExec
}

// note records the outcome of answered calls.
func (b *batch) note(calls []limiter.Call) {
	for i := 0; i < len(calls) && !b.changed; i++ {
		b.changed = calls[i].MayHaveChanged()
	}
}

// end is called before the last replies to a read are written.
func (b *batch) end() {
	b.changed = b.changed && (b.unread > 0 || b.filled && b.arrived != nil && b.arrived())
}

// resendable reports whether a client may safely send the whole pipeline again.
func (b *batch) resendable() bool {
	return !b.changed && b.unread == 0 && !b.more && (b.arrived == nil || !b.arrived())
}

func triggersResend(s limiter.Status) bool {
	return s == limiter.TryAgain || s == limiter.ClusterDown || s == limiter.Loading
}

// outageError returns the client's form of an error for which triggersResend holds.
func (c *client) outageError(text string, resendable bool) string {
	switch {
	case c.proxied.running && c.proxied.flags&link.SayBusy != 0:
		return link.AsBusy(text)
	case !resendable:
		return withoutResend(text)
	}
	return text
}

// withoutResend replaces the prefix of an error that would make a client resend its pipeline.
func withoutResend(text string) string {
	return "BUSY retry this command alone, because others in its pipeline may be charged: " + text
}

// inputArrived reports whether the socket or the TLS session holds unread bytes.
func (c *conn) inputArrived() bool {
	if len(c.early) > 0 {
		return true
	}
	if c.tls != nil && (c.tls.buffered || c.sock == nil) {
		return c.tls.buffered
	}
	if c.sock == nil {
		return c.batch.filled
	}
	return c.sock.Unread() > 0
}
