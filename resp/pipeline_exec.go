package resp

import (
	"bytes"

	"limitd/limiter"
)

// Redis refuses a transaction that it cannot run while it queues the commands. limitd knows only at EXEC,
// and phpredis 5 ignores an error there: it waits for the array, or in a pipeline returns an empty one.
//
// An overload closes the connection too, although phpredis 5 may then need a new connect(). No reply avoids that
// safely: a null array means that WATCH failed, which clients retry at once, and an array of errors means that
// the transaction ran.

// exposeFailedExec makes such a client notice an outage's error at out[start:], and returns where that then begins.
// After a lone EXEC, the connection closes. In a pipeline, the error replaces the last QUEUED.
// INDOUBT must not, because an error there says that nothing has run.
func (c *client) exposeFailedExec(out []byte, start int, status limiter.Status) ([]byte, int) {
	reply := out[start:]
	inOutage := triggersResend(status) || status == limiter.InDoubt || status == limiter.Busy
	if !inOutage || !c.mayIgnore(reply) {
		return out, start
	}
	if c.batch.loneExec {
		c.quit = errQuit
	} else if before, ok := bytes.CutSuffix(out[:start], []byte("+QUEUED\r\n")); ok && triggersResend(status) {
		return append(before, bytes.Repeat(reply, 2)...), len(before) + len(reply)
	}
	return out, start
}

// mayIgnore reports whether the client may be phpredis 5, and the reply is one that Redis would not give to EXEC.
func (c *client) mayIgnore(reply []byte) bool {
	if reply[0] != '-' || isRedirect(string(reply[1:])) || bytes.HasPrefix(reply, []byte("-CROSSSLOT")) {
		return false
	}
	if c.proxied.running && c.proxied.attempt.Retry {
		return false // the proxy sends the batch again
	}
	return c.p() == 2 && c.libName == "" // phpredis 5 has neither HELLO nor CLIENT SETINFO
}
