package resp

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/tidwall/redcon"

	"limitd/internal/base/buffers"
	"limitd/limiter"
)

// MULTI queues commands and EXEC runs them. Their limiter calls become one limiter.Exec
// call, which the leader decides in one round and writes as one entry.

// Bounds of one transaction. They keep it within one forwarded frame, unless its user has many key patterns.
const (
	maxQueued      = 10_000
	minQueuedBytes = 1 << 20 // of all arguments, with argOverhead for each; resp.max_request_bytes if that is more
	argOverhead    = 8
)

// inMulti says what happens to a command between MULTI and EXEC.
type inMulti uint8

const (
	queues    inMulti = iota
	immediate         // it runs at once
	barred            // it is refused: it blocks, or changes the user or how replies are framed
)

// transaction is a connection's state between MULTI and EXEC.
//
// A transaction fails as a whole if it changes more than 32 MiB, lists more than about 60,000
// records with RL.LIST, or visits more than about a million. The command that visits the most
// records does not count towards that million.
type transaction struct {
	open      bool
	failed    bool // a command could not be queued, so EXEC aborts
	running   bool // EXEC is gathering its commands
	queue     []queued
	bytes     int
	described int           // how many of queue the proxy has been told
	mem       buffers.Share // of resp.max_buffers
}

type queued struct {
	cmd  *command
	args [][]byte
	tag  uint64 // RL.TRACE
	db   uint32 // of a deferred command
}

func transactionCommands() []*command {
	const flags = "noscript loading stale"
	return grouped("transactions", []*command{
		{name: "multi", since: "0.2.0", arity: 1, run: multi, inMulti: immediate, flags: flags + " fast", summary: "Starts a transaction."},
		{name: "exec", since: "0.2.0", arity: 1, ask: execQueued, inMulti: immediate, flags: flags, summary: "Runs the queued commands atomically."},
		watchCommand(),
		{name: "unwatch", since: "0.2.0", arity: 1, run: unwatch, flags: flags + " fast", summary: "Forgets the watched keys."},
		{name: "discard", since: "0.2.0", arity: 1, run: discard, inMulti: immediate, flags: flags + " fast", summary: "Discards the queued commands."},
	})
}

func multi(c *client, dst []byte, _ [][]byte) []byte {
	if c.tx.open {
		return redcon.AppendError(dst, "ERR MULTI calls can not be nested")
	}
	c.tx = transaction{open: true, mem: buffers.Share{Of: &c.srv.buffers}}
	c.tx.bytes = c.watching.bytes
	c.queuing.Store(1)
	return redcon.AppendOK(dst)
}

func discard(c *client, dst []byte, _ [][]byte) []byte {
	if !c.tx.open {
		return redcon.AppendError(dst, "ERR DISCARD without MULTI")
	}
	c.endTransaction()
	return redcon.AppendOK(dst)
}

func (c *client) endTransaction() {
	c.tx.mem.Hold(0)
	c.tx = transaction{}
	c.watching.clear()
	c.queuing.Store(0)
}

// enqueue adds a command to the open transaction.
func (c *client) enqueue(cmd *command, args [][]byte) {
	tx, size := &c.tx, argOverhead*len(args)
	most := max(minQueuedBytes, c.srv.cfg.MaxRequestBytes)
	for _, arg := range args {
		size += len(arg)
	}
	switch {
	case cmd.inMulti == barred:
		c.reject(cmd, "ERR Command not allowed inside a transaction")
		return
	case tx.failed: // nothing will run, so nothing is kept
	case len(tx.queue) == maxQueued:
		c.reject(cmd, fmt.Sprintf("ERR a transaction holds at most %d commands", maxQueued))
		return
	case tx.bytes+size > most:
		c.reject(cmd, fmt.Sprintf("ERR a transaction holds at most %d bytes (resp.max_request_bytes)", most))
		return
	case !tx.mem.Hold(tx.mem.Held() + size + 24*len(args) + 48):
		c.reject(cmd, "OOM queued commands and buffers of all connections have reached resp.max_buffers")
		return
	default:
		q := queued{cmd: cmd, args: make([][]byte, len(args)), tag: c.tag}
		for i, arg := range args {
			q.args[i] = bytes.Clone(arg)
		}
		tx.queue, tx.bytes, c.tag = append(tx.queue, q), tx.bytes+size, 0
		c.queuing.Add(1)
	}
	c.stats.calls-- // it is counted when it runs
	c.reply(append(c.begin(), "+QUEUED\r\n"...))
}

// execQueued is EXEC.
func execQueued(c *client, _ [][]byte) error {
	tx, watching, exec, db := c.tx, c.watching, c.stats.command, c.db.Load()
	if !tx.open {
		c.fail("ERR EXEC without MULTI")
		return nil
	}
	switch c.endTransaction(); {
	case tx.failed:
		c.fail("EXECABORT Transaction discarded because of previous errors.")
		return nil
	case watching.failed:
		c.reply(c.p().nullArray(c.begin()))
		return nil
	}
	// Transactions of limiter calls alone are pipelined like single calls. Any other
	// command may read this node's state or change the session, and needs the outcome.
	waits := slices.ContainsFunc(tx.queue, func(q queued) bool { return q.cmd.ask == nil })
	if waits {
		c.slowCommands++
		c.batch.more = true
		c.settle()
		c.batch.more = false
	}
	c.extraBytes += tx.bytes
	c.tx.running = true
	c.gatherQueued(tx.queue, watching.keys, exec)
	c.tx.running = false
	if waits && !c.settle() {
		c.db.Store(db) // the client was told that nothing ran, SELECT included
	}
	for i := 0; c.track.on && i < len(tx.queue); i++ {
		caching := c.track.caching // CLIENT CACHING covers the whole transaction
		c.invalidate(tx.queue[i].cmd, tx.queue[i].args)
		c.track.caching = caching
	}
	return nil
}

// gatherQueued runs the commands of a transaction and wraps their calls into one.
func (c *client) gatherQueued(queue []queued, watched []watchedKey, exec *command) {
	s := c.s
	head, first := len(s.pending), len(s.chunk.Calls)
	s.pending = append(s.pending, pending{form: literal, end: len(s.literals)}) // replaced if there are calls
	c.reply(redcon.AppendArray(c.begin(), len(queue)))
	c.gatherWatched(watched)
	for _, q := range queue {
		c.switchStats(q.cmd)
		c.stats.calls++
		switch q.db, c.tag = c.db.Load(), q.tag; {
		case q.cmd.ask != nil:
			if err := q.cmd.ask(c, q.args); err != nil {
				c.fail(refusal(err))
			}
		case q.cmd.settles && len(s.chunk.Calls) > first && !c.mute && !c.skip:
			s.pending = append(s.pending, pending{form: deferred, end: len(s.deferred)})
			s.deferred = append(s.deferred, q)
		default:
			c.reply(c.runQueued(c.begin(), &q))
		}
	}
	c.switchStats(exec)
	if len(s.chunk.Calls) == first {
		return
	}
	body := &limiter.Body{Calls: slices.Clone(s.chunk.Calls[first:])}
	s.chunk.Calls = append(s.chunk.Calls[:first], limiter.Call{Op: limiter.Exec, Body: body})
	s.pending[head] = pending{form: executed, cmd: uint16(exec.index), end: len(s.pending) - head - 1}
	if c.mute || c.skip {
		s.pending = append(s.pending[:head], pending{form: unheard})
	}
}

// runQueued runs a queued command that this node answers itself. The reply of EXEC cannot
// be sent in parts, so its size is bounded here.
func (c *client) runQueued(dst []byte, q *queued) []byte {
	if len(dst) > c.srv.cfg.OutputBuffer/2 {
		return redcon.AppendError(dst, "ERR the reply of the transaction exceeds half of resp.output_buffer; this command was not run")
	}
	return q.cmd.run(c, dst, q.args)
}

// runDeferred runs a command that reads this node's state after the calls of its transaction.
func (c *client) runDeferred(dst []byte, q *queued) []byte {
	defer c.db.Store(c.db.Swap(q.db))
	start := len(dst)
	if dst = c.runQueued(dst, q); len(dst) > start && dst[start] == '-' {
		c.erred(q.cmd, dst[start:])
	}
	return dst
}
