package resp

import (
	"bytes"
	"slices"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/proxy/link"
	"limitd/internal/wire"
	"limitd/limiter"
)

// limitd proxy wraps a client's commands in RL.RUN or RL.BATCH; see package link. The node runs as many of them
// as make one batch of calls, under the proxy's number, and the proxy sends the rest afterwards.
//
// A command that would make the node submit calls or write replies before the batch ends must run alone.

// proxied is the state of a client while it runs a batch of the proxy.
type proxied struct {
	running   bool
	flags     link.Flags
	attempt   limiter.Attempt
	waited    time.Duration // see link.Request
	submitted bool          // the attempt has gone to the limiter
	wouldWait bool          // see link.WouldWait

	taken   int          // bytes of the commands that have been run
	outcome link.Outcome // of running them

	inGroup        bool // its goroutine has other parts to run, so it must not block
	needsGoroutine bool // its first command could block, so nothing has been run
	staged         bool // its calls are in the link's limiter.Group

	login     []byte // see link.Reply
	loginUser *User  // whom login names
}

func proxyCommands() []*command {
	const flags = "noscript loading stale"
	text := func(name string) argument { return argument{name: name, kind: "string"} }
	integer := func(name string) argument { return argument{name: name, kind: "integer"} }
	return grouped("connection", []*command{
		{name: "rl.probe", since: "0.6.0", arity: 1, run: probe, inMulti: barred, flags: flags + " fast no_auth",
			summary: "Tells limitd proxy the node's role."},
		{name: "rl.batch", since: "0.6.0", arity: 6, run: refuseNested, inMulti: barred, flags: flags + " no_auth",
			args:    []argument{text("slot"), integer("number"), integer("flags"), integer("waited"), text("commands")},
			summary: "Runs commands for limitd proxy, so that they take effect once."},
		{name: "rl.resume", since: "0.6.0", arity: 3, run: resume, settles: true, inMulti: barred, flags: flags,
			args:    []argument{text("session"), text("queue")},
			summary: "Restores the session of a client of limitd proxy."},
		{name: "rl.link", since: "0.7.0", arity: -5, run: linkCommand, inMulti: barred, flags: flags + " fast no_auth",
			args:    []argument{integer("version"), text("proxy"), text("roster"), text("front"), {name: "traits", kind: "integer", optional: true}},
			summary: "Lets the clients of limitd proxy share the connection, and tells it the node's role and cluster."},
		{name: "rl.run", since: "0.7.0", arity: 4, run: refuseNested, inMulti: barred, flags: flags + " no_auth",
			args:    []argument{text("heads"), text("commands"), integer("left")},
			summary: "Runs commands for several clients of limitd proxy, so that they take effect once."},
	})
}

func refuseNested(_ *client, dst []byte, _ [][]byte) []byte {
	return redcon.AppendError(dst, "ERR this command is for limitd proxy, and cannot be sent through one")
}

// runBatch is RL.BATCH. It does not go through exec, so that it leaves no mark on the client's session.
func (c *client) runBatch(args [][]byte) {
	c.settle()
	q, err := link.ParseRequest(args)
	if err != nil {
		c.s.out = redcon.AppendError(c.s.out, "ERR "+err.Error())
		return
	}
	if len(c.s.out) > 0 {
		c.flush() // the output must have only the batch's replies
	}
	if g := c.guest.Load(); g != nil && g.shown.killed.Load() {
		c.s.out = redcon.AppendError(c.s.out, errKilled.Error())
		return
	}
	c.runRequest(&q)
}

// runRequest runs a batch. The output must be empty, and then has the reply.
func (c *client) runRequest(q *link.Request) {
	c.gatherRequest(q, false)
	c.finishRequest()
}

// gatherRequest runs the commands of a batch, and may leave their calls gathered.
func (c *client) gatherRequest(q *link.Request, inGroup bool) {
	c.proxied = proxied{running: true, flags: q.Flags, inGroup: inGroup, waited: q.Waited, attempt: limiter.Attempt{
		Slot: q.Slot, Number: q.Number, Length: len(q.Commands), Again: q.Flags&link.Again != 0, Last: q.Flags&link.Last != 0,
		Timeout: q.Timeout(),
	}}
	if c.sharing != nil && c.sharing.abandons { // on other links, the proxy closes its direction to end a wait
		c.proxied.attempt.Link = c.sharing
	}
	if q.Flags&link.StandIn != 0 {
		c.s.repeat.cmd = nil // execRepeat would gather a call without asking turnsAway
	}
	c.batch.changed = q.Flags&link.Piped != 0
	c.batch.loneExec = wire.IsLoneExec(q.Commands) && q.Flags&link.Piped == 0
	c.proxied.taken, c.proxied.outcome = c.runCommands(q.Commands)
}

// finishRequest has the gathered calls answered, and makes the reply.
func (c *client) finishRequest() {
	reply := link.Reply{Taken: c.proxied.taken, Outcome: c.proxied.outcome}
	c.settle()
	c.proxied.running = false

	switch a := &c.proxied.attempt; {
	case c.proxied.wouldWait:
		reply.Outcome = link.WouldWait
	case a.Renumber:
		reply.Outcome = link.Renumber
	case a.Retry && a.Again:
		reply.Outcome = link.InDoubt
	case a.Retry:
		reply.Outcome = link.Undecided
	case c.quit != nil:
		reply.Outcome = link.Closing
	case a.Decided:
		reply.Outcome = link.Decided
	}
	if c.proxied.loginUser == c.user() {
		reply.Login = c.proxied.login
	}
	c.proxied.login = nil
	c.describeSession(&reply)
	c.updateGuest(reply.Login)

	s := c.s
	if a := &c.proxied.attempt; a.Retry && a.Returned {
		s.out = append(s.out[:0], link.Returned...)
	}
	reply.Replies = s.out
	head := reply.AppendHead(s.literals[:0])
	s.out = append(slices.Insert(s.out, 0, head...), "\r\n"...)
	s.literals = head[:0]
}

// runCommands runs the first commands of b, and returns their length. Their calls may be left gathered.
func (c *client) runCommands(b []byte) (n int, _ link.Outcome) {
	for count := 0; n < len(b) && c.quit == nil && !c.batchIsFull(count, n); count++ {
		if taken := c.execRepeat(b[n:]); taken > 0 {
			n += taken
			continue
		}
		args, taken, err := c.s.parser.Next(b[n:], c.s.args[:0])
		c.s.args = args[:0]
		if err != nil || len(args) == 0 {
			c.refuseInput(err)
			break
		}
		cmd := c.srv.table.resolve(args)
		alone := cmd != nil && c.runsAlone(cmd, args)
		if alone && n > 0 {
			break
		}
		if alone && cmd.tiesToNode() {
			return 0, link.Relay
		}
		if alone && c.sharing != nil && c.mayWait(cmd) {
			return 0, link.WouldWait
		}
		if alone && c.proxied.inGroup {
			c.proxied.needsGoroutine = true
			break
		}
		n += taken
		c.noteUnread(len(b) - n)
		if alone {
			c.runAlone(cmd, args)
			break
		}
		c.exec(args)
		c.rememberRepeat(b[n-taken:n], args)
	}
	if c.quit == wire.ErrHTTP {
		c.quit = errQuit // without a reply, the proxy would send the batch again
	}
	c.noteUnread(len(b) - n)
	return n, link.Answered
}

// batchIsFull reports whether a batch must end after that many commands and bytes.
func (c *client) batchIsFull(commands, bytes int) bool {
	if commands == 0 {
		return false
	}
	replies := len(c.s.out) + len(c.s.literals)
	return commands == c.srv.cfg.MaxPipeline || bytes+c.extraBytes > chunkSize || replies > min(flushSize, c.srv.cfg.OutputBuffer)
}

// refuseInput ends the connection for a command that the parser has refused, or that is empty.
func (c *client) refuseInput(err error) {
	if _, ok := err.(wire.ProtocolError); !ok {
		err = wire.ProtocolError("RL.BATCH takes only whole commands")
	}
	c.s.parser.Begin()
	c.switchStats(nil)
	c.reply(redcon.AppendError(c.begin(), "ERR "+err.Error()))
	c.quit = err
}

// noteUnread tells pipeline_retry.go how much of the client's pipeline follows. That matters only
// if the client will see the errors.
func (c *client) noteUnread(n int) {
	c.batch.unread = n * oneIf(c.proxied.attempt.Last)
}

// runsAlone reports whether a command needs a batch of its own. It may say so of a command that does not.
func (c *client) runsAlone(cmd *command, args [][]byte) bool {
	switch {
	case c.turnsAway(cmd):
		return false
	case c.tx.open && cmd.name == "exec":
		return slices.ContainsFunc(c.tx.queue, func(q queued) bool { return q.cmd.ask == nil })
	case c.tx.open && cmd.inMulti != immediate:
		return false // it is only queued
	case cmd.ask != nil:
		return slices.ContainsFunc(args[1:], func(arg []byte) bool { return wire.Is(arg, "wait") })
	}
	return cmd.settles || cmd.noAuth || cmd.tiesToNode()
}

// tiesToNode reports whether a command begins something that cannot move to another node.
func (cmd *command) tiesToNode() bool {
	switch cmd.name {
	case "subscribe", "psubscribe", "ssubscribe", "rl.snapshot|open", "rl.snapshot|write":
		return true
	}
	return false
}

// mayTakeLong reports whether a command that the node runs itself can outlast a call: WAIT, and those that
// are too slow for a transaction, such as listings and changes of the membership.
func (cmd *command) mayTakeLong() bool {
	return cmd.has("blocking") || (cmd.settles && cmd.inMulti == barred)
}

// mayWait reports whether a command for which runsAlone holds can keep its connection for long.
func (c *client) mayWait(cmd *command) bool {
	if cmd.name == "exec" {
		return slices.ContainsFunc(c.tx.queue, func(q queued) bool { return q.cmd.mayTakeLong() })
	}
	return cmd.ask != nil || cmd.mayTakeLong()
}

const errNotRepeated = "INDOUBT a node failed during this command, which cannot be repeated safely; it may have taken effect"

// runAlone runs a command that is the whole batch.
func (c *client) runAlone(cmd *command, args [][]byte) {
	a := &c.proxied.attempt
	if cmd.ask != nil { // its calls have the batch's number
		c.exec(args)
		return
	}
	administers := cmd.needs == MayAdmin || cmd.needs == MayPolicy || cmd.has("write")
	if administers && a.Again {
		c.skip, c.skipNext = c.skipNext, false
		c.switchStats(cmd)
		c.fail(errNotRepeated)
		return
	}
	if cmd.mayTakeLong() {
		c.announceWait()
	}
	c.exec(args)
	// Such a command submits its own calls, so only its reply tells whether a leader has decided them.
	for _, prefix := range []string{"-TRYAGAIN", "-CLUSTERDOWN", "-LOADING"} {
		a.Retry = a.Retry || (!a.Last && bytes.HasPrefix(c.s.out, []byte(prefix)))
	}
}

// announceWait tells the proxy, if the client is behind one, that its timeout does not apply to this batch.
func (c *client) announceWait() {
	if !c.proxied.running || c.sharing != nil {
		return
	}
	if _, err := c.out.Write([]byte(link.Waiting)); err != nil {
		c.quit = err
	}
}

// noteSubmitted checks that a batch submits calls only once.
func (c *client) noteSubmitted() {
	if c.proxied.submitted {
		panic("RL.BATCH submits calls twice under one number")
	}
	c.proxied.submitted = true
}

// moveWait is called after a call has waited for admission. If this node has cut the wait short because
// it is stopping, the proxy is told to wait on at another.
func (c *client) moveWait() {
	call, a := &c.s.chunk.Calls[0], &c.proxied.attempt
	uncharged := call.Status == limiter.TryAgain || (call.Status == limiter.OK && !call.MayHaveChanged())
	if c.proxied.running && c.srv.draining.Load() && uncharged && !a.Last {
		a.Retry = true
	}
}

// noteLogin records the credentials that have identified u, so that the proxy can repeat them.
// Without a name, it records that the session needs none.
func (c *client) noteLogin(u *User, name, password []byte) {
	if !c.proxied.running {
		return
	}
	c.proxied.loginUser, c.proxied.login = u, []byte{}
	if name != nil {
		c.proxied.login = appendCommand(nil, [][]byte{[]byte("AUTH"), name, password})
	}
}
