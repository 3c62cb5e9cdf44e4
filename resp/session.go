package resp

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/auth"
	"limitd/internal/proxy/link"
	"limitd/internal/service"
	"limitd/internal/syntax"
	"limitd/internal/wire"
	"limitd/limiter"
)

var (
	errQuit = errors.New("the client said QUIT")

	errGuessing = errors.New("too many clients fail to authenticate")
)

// client is the session of one connection. It runs the commands, and holds the state that they
// change, such as the user and the database. It does not use the socket itself.
type client struct {
	srv *Server
	out io.Writer // receives the replies, usually in one write for each batch
	s   *scratch  // the buffers of the current batch; nil between batches

	mode        Mode
	front       *front // nil unless it is behind limitd proxy --cluster
	id          int64
	addr, laddr string
	ip          netip.Addr // of the client; invalid if it has none, as on a Unix socket
	since       time.Time

	// Written by the connection's goroutine, read by CLIENT LIST of others.
	proto   atomic.Uint32             // 2 or 3
	db      atomic.Uint32             // namespace, 0 to 15
	used    atomic.Int64              // when its last batch was answered, ns since the start of the server
	command atomic.Pointer[command]   // the latest
	who     atomic.Pointer[User]      // nil: not logged in
	tracks  atomic.Bool               // CLIENT TRACKING is on
	queuing atomic.Int32              // 0 outside MULTI; otherwise 1 + the queued commands
	killed  atomic.Bool               // by CLIENT KILL, which counts it once
	link    atomic.Pointer[proxyLink] // set if the sessions of a proxy share this connection
	guest   atomic.Pointer[guest]     // set while it acts for one such session
	mu      sync.Mutex
	name    string // guarded by mu, like libName and libVer
	libName string
	libVer  string

	unrestricted bool // its user may run every command on every key, so no rights are checked
	patterns     int  // bytes of its user's key patterns, which are forwarded with each data command

	mute       bool // CLIENT REPLY OFF is in effect
	skipNext   bool // CLIENT REPLY SKIP applies to the next command
	skip       bool // CLIENT REPLY SKIP applies to the current command
	ignoreMute bool // the current reply is sent despite those, as the confirmation of SUBSCRIBE is

	slowCommands int    // commands since the last flush that have read state or the cluster; see slowMax
	extraBytes   int    // what this batch forwards besides its input: queued commands and key patterns
	permit       permit // is held while an expensive batch runs
	quit         error  // why the connection ends after this batch; nil: it stays open

	transport net.Conn                                 // below TLS; may be nil
	watch     func(gone chan<- struct{}) (stop func()) // see watchClose; may be nil
	hangUp    func() error                             // closes the connection, from any goroutine; may be nil

	receipts limiter.Receipts // for WAIT
	watching watching
	tx       transaction
	batch    batch
	proxied  proxied
	sharing  *proxyLink // set if it runs a batch that must not keep this link waiting
	track    tracking
	subs     subscriptions
	inbox    inbox

	backup *service.Backup // of RL.SNAPSHOT OPEN
	upload service.Upload  // of RL.SNAPSHOT WRITE

	tag   uint64   // that RL.TRACE has set for the next call
	last  *command // the result of the latest lookup, which the next one tries first
	stats tally
}

func (c *client) p() proto { return proto(c.proto.Load()) }

// start sets up a new client, and logs it in as the default user if no password is required.
func (c *client) start() {
	if c.srv.svc.Users.Open() {
		c.become(auth.Anyone)
		return
	}
	c.become(nil)
}

// reset returns the session to its beginning, as RESET does.
func (c *client) reset() {
	c.start()
	c.noteLogin(c.user(), nil, nil)
	c.proto.Store(2)
	c.db.Store(0)
	c.mute, c.skipNext = false, false
	c.track.stop()
	c.tracks.Store(false)
	c.inbox.pause()
	c.endSubscriptions()
	c.closeBackup()
	c.endTransaction()
	c.setName("")
}

// answer runs the complete commands at the front of b, up to one batch of them, and writes their
// replies in order. It returns the number of bytes consumed, and whether b may hold further complete
// commands. An error ends the connection, but the commands before it have been answered.
func (c *client) answer(b []byte) (n int, more bool, err error) {
	c.stats.began = time.Since(c.srv.started)
	c.slowCommands, c.extraBytes = 0, 0
	c.batch.loneExec = wire.IsLoneExec(b)
	defer c.permit.release()
	for count := 0; c.quit == nil; count++ {
		more = count == c.srv.cfg.MaxPipeline || n+c.extraBytes > chunkSize
		if more {
			break
		}
		if taken := c.execRepeat(b[n:]); taken > 0 {
			n += taken
			continue
		}
		args, taken, err := c.s.parser.Next(b[n:], c.s.args[:0])
		c.s.args = args[:0]
		if err == wire.ErrIncomplete {
			break
		}
		if err == wire.ErrHTTP {
			c.quit = err
			break
		}
		if err != nil {
			c.settle()
			c.switchStats(nil)
			c.reply(redcon.AppendError(c.s.out, "ERR "+err.Error()))
			c.quit = err
			break
		}
		n += taken
		if len(args) == 0 {
			continue
		}
		c.batch.unread = len(b) - n
		if link.IsRequest(args) && !c.subs.only {
			c.runBatch(args)
		} else if link.IsRun(args) && !c.subs.only {
			c.runParts(args)
		} else {
			c.exec(args)
			c.rememberRepeat(b[n-taken:n], args)
		}
		if len(c.s.out)+len(c.s.literals) > min(flushSize, c.srv.cfg.OutputBuffer) || c.slowCommands > slowMax {
			c.settle()
			c.permit.release()
			if c.flush() != nil {
				break
			}
			c.permit.acquire(c.srv)
			c.slowCommands = 0
		}
	}
	if c.quit == wire.ErrHTTP {
		c.s.drop()
		c.count()
		return n, false, c.quit
	}
	c.batch.unread = len(b) - n
	c.settle()
	c.batch.end()
	c.permit.release()
	c.flush()
	return n, more, c.quit
}

// maxLocalArgs bounds the commands that are neither calls nor subscriptions. Some of them, such as
// COMMAND DOCS, do much for each argument. WATCH has its own bound.
const maxLocalArgs = 1024

// exec handles one command. If the command needs the limiter, exec only gathers its call into the
// batch, and settle answers it later. Any other command runs at once.
// Inside MULTI, most commands are only queued.
func (c *client) exec(args [][]byte) {
	c.skip, c.skipNext = c.skipNext, false
	cmd := c.lookup(args)
	if cmd == nil {
		c.stats.commands++
		c.tx.failed = true
		return
	}
	if cmd != c.stats.command {
		c.switchStats(cmd)
		c.command.Store(cmd)
	}
	c.stats.calls++
	switch {
	case cmd.arity > 0 && len(args) != cmd.arity, len(args) < -cmd.arity:
		c.reject(cmd, cmd.usageError())
	case len(args) > maxLocalArgs && cmd.ask == nil && !cmd.pubsub && cmd.name != "watch":
		c.reject(cmd, fmt.Sprintf("ERR '%s' command takes at most %d arguments", cmd.name, maxLocalArgs))
	case !c.unrestricted && c.refused(cmd, args):
	case c.subs.only && !cmd.pubsub && c.p() == 2:
		c.reject(cmd, errSubscribed(cmd.name))
	case c.proxied.running && c.turnsAway(cmd):
		c.turnAway(cmd, args)
	case c.tx.open && cmd.inMulti != immediate:
		c.enqueue(cmd, args)
	case cmd.ask != nil:
		if err := cmd.ask(c, args); err != nil {
			c.fail(refusal(err))
		}
	default:
		// Gathered calls run as the user who sent them, so they go before a change of user.
		if cmd.settles || cmd.noAuth && !c.srv.svc.Users.Open() {
			c.slowCommands++
			c.settle()
		}
		c.reply(cmd.run(c, c.begin(), args))
	}
	if c.track.on && !c.tx.open {
		c.invalidate(cmd, args)
	}
}

// switchStats records the previous command's statistics, and starts counting for cmd, which may be nil.
func (c *client) switchStats(cmd *command) {
	c.countCalls()
	c.stats.command = cmd
}

// lookup finds the command or subcommand, or replies that there is none.
func (c *client) lookup(args [][]byte) *command {
	cmd := c.last
	if name := args[0]; cmd == nil || string(name) != cmd.upper && !wire.Is(name, cmd.name) {
		if cmd = c.srv.table.findIn(c.mode, name); cmd == nil {
			c.switchStats(nil)
			if wire.Is(name, "post") || wire.Is(name, "host:") {
				c.quit = wire.ErrHTTP
			} else if text := unsupported[wire.Lowered(name[:min(len(name), maxCommand)])]; text != "" {
				c.fail(text)
			} else {
				c.fail(errUnknown(args))
			}
			return nil
		}
		c.last = cmd
	}
	if cmd.subs == nil || len(args) == 1 {
		return cmd
	}
	if sub := cmd.find(args[1]); sub != nil {
		return sub
	}
	c.switchStats(nil)
	for _, l := range cmd.later {
		if wire.Is(args[1], l) {
			c.fail(fmt.Sprintf("ERR %s %s is not supported by this version of limitd", cmd.upper, syntax.Quoted(args[1])))
			return nil
		}
	}
	c.fail(errSubcommand(cmd.name, args[1]))
	return nil
}

func (c *client) setName(name string) {
	c.mu.Lock()
	c.name = name
	c.mu.Unlock()
}
