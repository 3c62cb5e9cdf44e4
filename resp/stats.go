package resp

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/service/metrics"
)

// What commands cost is measured once per chunk, not once per command: a chunk's time,
// from when its commands were taken to when its replies are written, with the wait for
// the agreement. Each of its commands has an equal share of it as usec, and all of it
// as latency, because no reply leaves before.

// tally counts until the end of a chunk, so that the shared counters are touched
// once for many commands.
type tally struct {
	command  *command // which calls counts; nil: none
	calls    uint64
	commands uint64
	began    time.Duration // when the chunk was taken, since the start of the server
	errors   uint64
	bytesOut uint64
}

// countCalls adds the calls of the command that was called last to those of the chunk.
func (c *client) countCalls() {
	if t := &c.stats; t.calls > 0 {
		c.s.calls.add(t.command, t.calls)
		t.commands += t.calls
		t.calls = 0
	}
}

// count adds the tally to the server's counters.
func (c *client) count() {
	c.countCalls()
	t, n := &c.stats, c.srv.svc.Metrics
	if t.commands > 0 {
		n.Commands.Add(t.commands)
		now := time.Since(c.srv.started)
		c.used.Store(int64(now))
		c.s.calls.count(now - t.began)
		t.began = now
	}
	if t.errors > 0 {
		n.Errors.Add(t.errors)
	}
	if t.bytesOut > 0 {
		n.BytesOut.Add(t.bytesOut)
	}
	t.commands, t.errors, t.bytesOut = 0, 0, 0
}

// calls of the commands of a chunk.
type calls struct {
	of    []uint64   // by the command's index
	which []*command // that have any
	all   uint64
}

func (s *calls) add(cmd *command, n uint64) {
	for len(s.of) <= cmd.index {
		s.of = append(s.of, 0)
	}
	if s.of[cmd.index] == 0 {
		s.which = append(s.which, cmd)
	}
	s.of[cmd.index] += n
	s.all += n
}

// count adds the calls, which took d together, to what the commands cost.
func (s *calls) count(d time.Duration) {
	for _, cmd := range s.which {
		cmd.cost.Add(s.of[cmd.index], s.all, d)
		s.of[cmd.index] = 0
	}
	s.which, s.all = s.which[:0], 0
}

// erred counts an error reply of cmd; nil: of no command.
func (c *client) erred(cmd *command, reply []byte) {
	if c.proxied.running && (c.proxied.attempt.Retry || c.proxied.wouldWait) {
		return // the client will not see it
	}
	c.stats.errors++
	c.srv.svc.Metrics.CountError(reply[1:bytes.IndexAny(reply, " \r")])
	c.srv.svc.Refusals.Note(string(reply[1:bytes.IndexByte(reply, '\r')]), c.addr)
	if cmd != nil {
		cmd.cost.Errors.Add(1)
	}
}

// reject refuses to execute cmd.
func (c *client) reject(cmd *command, text string) {
	cmd.cost.Rejected.Add(1)
	c.tx.failed = true
	if cmd.name == "exec" { // as in Redis, a rejected EXEC ends the transaction
		c.endTransaction()
		text = "EXECABORT Transaction discarded because of: " + strings.TrimPrefix(text, "ERR ")
	}
	c.fail(text)
}

// infoCommandstats has a line for each command that was called. The time is the
// command's share of its chunks' time.
func infoCommandstats(s *Server, w *infoWriter) {
	for _, cmd := range s.table.all {
		t := cmd.cost
		_, calls := t.Spread()
		rejected := t.Rejected.Load()
		if calls == 0 {
			continue
		}
		usec := t.Nanos.Load() / 1000
		executed := calls - min(rejected, calls)
		w.field("cmdstat_"+cmd.name, fmt.Sprintf("calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d",
			executed, usec, float64(usec)/float64(max(1, executed)), rejected, max(t.Errors.Load(), rejected)-rejected))
	}
}

func infoErrorstats(s *Server, w *infoWriter) {
	codes := s.svc.Metrics.ErrorCodes()
	for _, code := range slices.Sorted(maps.Keys(codes)) {
		w.field("errorstat_"+code, fmt.Sprintf("count=%d", codes[code]))
	}
}

// infoLatencystats bounds the latencies of each command from above, by powers of two.
func infoLatencystats(s *Server, w *infoWriter) {
	for _, cmd := range s.table.all {
		if upTo, calls := cmd.cost.Spread(); calls > 0 {
			w.field("latency_percentiles_usec_"+cmd.name, fmt.Sprintf("p50=%d.000,p99=%d.000,p99.9=%d.000",
				metrics.Percentile(upTo, .5), metrics.Percentile(upTo, .99), metrics.Percentile(upTo, .999)))
		}
	}
}

// latencyHistogram is LATENCY HISTOGRAM [command …]: a map from commands to their calls
// and a map from µs to how many were answered within. A container stands for its subcommands.
func latencyHistogram(c *client, dst []byte, args [][]byte) []byte {
	list := c.srv.table.all
	if len(args) > 2 {
		list = nil
		for _, name := range args[2:] {
			if cmd := c.srv.table.findFull(name); cmd != nil {
				list = append(append(list, cmd), cmd.subs...)
			}
		}
	}
	type row struct {
		name  string
		upTo  [metrics.LatencyBuckets]uint64
		calls uint64
	}
	var rows []row
	for _, cmd := range list {
		if upTo, calls := cmd.cost.Spread(); calls > 0 {
			rows = append(rows, row{cmd.name, upTo, calls})
		}
	}
	dst = c.p().mapOf(dst, len(rows))
	for _, r := range rows {
		dst = c.p().mapOf(redcon.AppendBulkString(dst, r.name), 2)
		dst = appendIntPair(dst, "calls", int64(r.calls))
		steps, before := 0, uint64(0)
		for _, n := range r.upTo {
			steps += oneIf(n > before)
			before = n
		}
		dst = c.p().mapOf(redcon.AppendBulkString(dst, "histogram_usec"), steps)
		before = 0
		for i, n := range r.upTo {
			if n > before {
				dst = redcon.AppendInt(redcon.AppendInt(dst, 1<<i), int64(n))
			}
			before = n
		}
	}
	return dst
}
