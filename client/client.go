// Package client is the Go client of limitd.
//
// A [Request] names a key and its limit, several of them, or a policy. [Client.Take] decides it,
// [Client.Wait] blocks until it may proceed, and [Client.Do] holds its cost while some work runs.
// [Client.Reserve] and [Client.Acquire] leave the settling to the caller. [Client.Middleware] limits
// incoming HTTP requests and [Transport] paces outgoing ones. Further methods serve a billing back end, such as
// [Client.GrantCredits] and [Client.Usage].
//
// The client talks to the leader, and moves to the next node when that fails. Each charge carries
// an idempotency key, so a call that is repeated across a failover is charged once.
package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/base/redisclient"
)

var (
	// ErrUnavailable means that no node decided the call in time.
	ErrUnavailable = errors.New("limitd: no answer from the cluster")
	// ErrInDoubt accompanies another error if the call may nevertheless have taken effect, once.
	ErrInDoubt = errors.New("the call may have taken effect")
	// ErrClosed is returned after [Client.Close].
	ErrClosed = errors.New("limitd: the client is closed")
)

// Error is an error reply of a node.
type Error struct {
	Code    string // such as ERR, NOPERM or OOM
	Message string
}

func (e *Error) Error() string { return "limitd: " + e.Code + " " + e.Message }

// Options configure a [Client]. Only Addrs is required.
type Options struct {
	Addrs              []string // host:port of the nodes' RESP listeners, in the order in which they are first tried
	Username, Password string
	TLS                *tls.Config // nil: plaintext
	DB                 int         // of plain keys
	PoolSize           int         // connections to each node; default 100

	// Timeout bounds a command with its retries. Keep it below the cluster's limits.id_ttl.
	// The default of 5 s outlasts an election. In a longer outage, requests fail at once.
	Timeout time.Duration
	// AttemptTimeout bounds one try on one node, and so the time until a cancelled context is
	// noticed. The default is 2 s, or half of Timeout if that is less. A try on a silent
	// leader ends sooner, when another node reports its successor.
	AttemptTimeout time.Duration
	// FallbackTimeout is how long a request with a Fallback waits for the cluster. The default
	// is 200 ms, so that an outage does not stall a request handler.
	FallbackTimeout time.Duration
	// CloseTimeout is how long Close waits for commits that have no answer yet. The default is 15 s.
	CloseTimeout time.Duration

	// DisableAutoID turns automatic idempotency keys off. Admissions then do not count towards
	// limits.max_ids. In return, a charge whose answer is lost ends with ErrInDoubt instead of being retried.
	DisableAutoID bool

	// DisableFollowLeader makes the client use the first of Addrs that works, and return to an earlier
	// one when that works again. It lets clients use the nearest node, or spread their denials.
	DisableFollowLeader bool

	Lease LeaseOptions
}

// Client calls a cluster. It is safe for concurrent use.
type Client struct {
	opts    Options
	nodes   []*endpoint
	current atomic.Uint32 // index into nodes

	open  context.Context // ends with Close
	close context.CancelFunc

	closing    atomic.Bool            // Close has begun: holds are still renewed and settled, but nothing is admitted
	outage     atomic.Pointer[outage] // nil while the cluster answers
	refreshing atomic.Bool            // see refresh
	short      atomic.Pointer[shortLife]
	logged     atomic.Pointer[time.Time] // see logError
	leases     *leaser
	logins     logins
	settler    settler
	pauses     pauses
	waiters    atomic.Int32              // calls with WAIT
	plainUntil atomic.Pointer[time.Time] // see refusesOptions

	// Tests replace these.
	now      func() time.Time
	sleep    func(context.Context, time.Duration) error
	retryFor atomic.Int64 // Options.Timeout in send

	calls callCounts
}

// New returns a client. It connects on first use.
func New(o Options) (*Client, error) {
	if len(o.Addrs) == 0 {
		return nil, errors.New("limitd: Options.Addrs is empty")
	}
	if o.Timeout < 0 || o.AttemptTimeout < 0 || o.FallbackTimeout < 0 || o.CloseTimeout < 0 || o.DB < 0 || o.PoolSize < 0 || o.PoolSize > 65535 {
		return nil, errors.New("limitd: options must not be negative, and PoolSize is at most 65535")
	}
	for i, addr := range o.Addrs {
		if _, port, _ := net.SplitHostPort(addr); port == "" || strings.ContainsAny(addr, "/@") {
			return nil, fmt.Errorf("limitd: Options.Addrs[%d] is not host:port", i) // a URL may hold a password
		}
	}
	o.Timeout = cmp.Or(o.Timeout, 5*time.Second)
	o.AttemptTimeout = cmp.Or(o.AttemptTimeout, min(2*time.Second, o.Timeout/2))
	o.FallbackTimeout = cmp.Or(o.FallbackTimeout, 200*time.Millisecond)
	o.CloseTimeout = cmp.Or(o.CloseTimeout, 15*time.Second)
	c := &Client{opts: o, now: time.Now}
	c.logins.init(&o)
	c.settler.streams, c.settler.working = map[*stream]bool{}, map[*Hold]bool{}
	c.pauses.until = map[leaseKey]time.Time{}
	var err error
	if c.leases, err = newLeaser(c, o.Lease); err != nil {
		return nil, err
	}
	c.open, c.close = context.WithCancel(context.Background())
	c.sleep = c.pause
	c.retryFor.Store(int64(o.Timeout))
	for _, addr := range o.Addrs {
		c.nodes = append(c.nodes, newEndpoint(&o, addr, &c.logins))
	}
	return c, nil
}

// Close ends all calls and permits, and closes the connections. It first returns unused leased units, which
// takes at most AttemptTimeout. It gives running calls of Do and of the middleware half of CloseTimeout, commits them and the streams,
// and waits for the rest of that time for commits and cancels that have no answer. The commits that are left count as lost. Other unsettled holds expire.
func (c *Client) Close() (err error) {
	c.closing.Store(true)
	c.leases.close()
	ctx, cancel := context.WithTimeout(c.open, c.opts.CloseTimeout)
	defer cancel()
	patient, stop := context.WithTimeout(ctx, c.opts.CloseTimeout/2)
	defer stop()
	c.settler.endWork(patient, ctx)
	c.settler.wait(ctx)
	c.close()
	for _, node := range c.nodes {
		err = errors.Join(err, node.close())
	}
	ctx, cancel = context.WithTimeout(context.Background(), c.opts.AttemptTimeout)
	defer cancel()
	c.settler.wait(ctx) // until the lost ones are logged
	return err
}

// do sends a command until a node answers it. Unless the command is idempotent, it is sent
// again only if it certainly did not run.
func (c *Client) do(ctx context.Context, idempotent bool, args ...any) (reply any, err error) {
	return c.send(ctx, nil, idempotent, args, func() []any { return args }, new(false), sharing{})
}

// send is do, but only the first try has args, and the others the result of repeat. Once the command
// may have run, it sets doubt, because that copy may still take effect after another has been answered.
// If the command decides a request r, it is not repeated while the cluster is down.
func (c *Client) send(ctx context.Context, r *Request, idempotent bool, args []any, repeat func() []any, doubt *bool, with sharing) (reply any, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	deadline := time.Now().Add(time.Duration(c.retryFor.Load()))
	inDoubt, answered := *doubt, false
	var untrusted error
	defer func() {
		if err != nil && inDoubt {
			err = fmt.Errorf("%w (%w)", err, ErrInDoubt)
		}
	}()
	if inDoubt {
		args = repeat()
	}
	for try := 0; ; try++ {
		node := c.current.Load()
		if c.open.Err() != nil { // the calls that Close has ended may have moved current to a node that is still connected
			return nil, ErrClosed
		}
		down := r != nil && c.down(r)
		if down {
			var found bool
			node, found = c.respondingNode()
			if !found {
				return nil, errStillDown
			}
		}
		var sent bool
		if reply, sent, err = c.attempt(ctx, deadline, node, args, with); err == nil {
			c.refresh(node)
			return reply, nil
		}
		with = sharing{} // if one call has broken the connection, it must not fail the others again
		if try == 0 {    // most calls need no timer of their own
			var cancel context.CancelFunc
			ctx, cancel = context.WithDeadline(ctx, deadline)
			defer cancel()
		}
		temporary, mayHaveRun := classify(err, sent)
		inDoubt = inDoubt || mayHaveRun
		*doubt = inDoubt
		if !temporary {
			return nil, err
		}
		_, replied := errors.AsType[*Error](err)
		answered = answered || replied
		c.nodes[node].responds.Store(replied)
		if tlsRefusal(err) {
			untrusted = fmt.Errorf("limitd: TLS with %s failed: %w", c.nodes[node].addr, err)
		}
		if untrusted != nil && !answered && (try+1 >= len(c.nodes) || ctx.Err() != nil) { // one such node is only a failed node
			c.logins.refusal.Store(&untrusted)
			return nil, untrusted
		}
		args = repeat()
		c.current.CompareAndSwap(node, (node+1)%uint32(len(c.nodes)))
		var wait time.Duration
		repeatable := idempotent || !inDoubt
		if (try+1)%len(c.nodes) == 0 && repeatable && !down {
			wait = rand.N(25 * time.Millisecond << min(try/len(c.nodes), 4))
		}
		switch stop := c.pause(ctx, wait); {
		case stop == context.DeadlineExceeded:
			return nil, fmt.Errorf("%w: %w; last error: %w", ErrUnavailable, stop, err)
		case stop != nil:
			return nil, stop
		case down || !repeatable:
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
}

// commandName notes when go-redis writes it to a connection. go-redis's errors do not tell
// a timeout while connecting or logging in from one after the command has left.
type commandName struct {
	name    string
	written bool
}

func (n *commandName) String() string { return n.name }

func (n *commandName) MarshalBinary() ([]byte, error) {
	n.written = true
	return []byte(n.name), nil
}

// attempt makes one try, which ends by the call's deadline.
func (c *Client) attempt(ctx context.Context, deadline time.Time, node uint32, args []any, with sharing) (reply any, sent bool, err error) {
	now := time.Now()
	g := c.join(node, now)
	defer g.running.Add(-1)
	if own, ok := ctx.Deadline(); ok && own.Before(deadline) {
		deadline = own
	}
	try, p := g.ctx, g.pool
	if deadline.Sub(now) < c.opts.AttemptTimeout {
		var cancel context.CancelFunc
		try, cancel = context.WithDeadline(try, deadline)
		defer cancel()
	}
	name, cmd := newCommand(try, args)
	send := func() bool {
		p.Process(try, cmd)
		return name.written
	}
	if !c.nodes[node].runAlone(try, with, send) {
		cmd.SetErr(nil) // of a lane that could not be opened
		g.run(try, cmd, with)
	}
	reply, err = c.result(p.Client, cmd)
	if _, replied := errors.AsType[*Error](err); err != nil && !replied && p != c.nodes[node].pool.Load() {
		err = errReplaced
	}
	return reply, name.written, err
}

// exchange sends a command once.
func (c *Client) exchange(ctx context.Context, to *redisclient.Client, args []any) (reply any, sent bool, err error) {
	name, cmd := newCommand(ctx, args)
	to.Process(ctx, cmd)
	reply, err = c.result(to, cmd)
	return reply, name.written, err
}

func newCommand(ctx context.Context, args []any) (*commandName, *redis.Cmd) {
	name := &commandName{name: args[0].(string)}
	return name, redis.NewCmd(ctx, append([]any{name}, args[1:]...)...)
}

// result returns the reply to a command that has run, and notes what that says about the login.
func (c *Client) result(to *redisclient.Client, cmd *redis.Cmd) (reply any, err error) {
	reply, err = cmd.Result()
	if err == nil {
		c.logins.noteReply(&c.opts, nil)
	} else if e, ok := errors.AsType[redis.Error](err); ok {
		code, message, _ := strings.Cut(e.Error(), " ")
		refusal := &Error{code, message}
		c.logins.noteReply(&c.opts, refusal)
		err = refusal
	} else if strings.Contains(err.Error(), `"HTTP/1.`) {
		err = &Error{"ERR", to.Addr + " speaks HTTP; Options.Addrs needs the RESP ports"}
	} else if e, ok := errors.AsType[*Error](err); ok { // of the login
		err = e
	}
	return reply, err
}

// undecided reports whether a valid call got no decision: no node answered, or there was no room.
func undecided(err error) bool {
	e, replied := errors.AsType[*Error](err)
	return errors.Is(err, ErrUnavailable) || replied && e.Code == "OOM"
}

// classify follows docs/errors.md.
func classify(err error, sent bool) (temporary, mayHaveRun bool) {
	if e, ok := errors.AsType[*Error](err); ok {
		switch e.Code {
		case "INDOUBT":
			return true, true
		case "TRYAGAIN", "CLUSTERDOWN", "LOADING", "BUSY":
			return true, false
		}
		return strings.HasPrefix(e.Message, "max number of clients"), false
	}
	return true, sent
}

func (c *Client) pause(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		case <-c.open.Done():
		}
	}
	if c.open.Err() != nil {
		return ErrClosed
	}
	return ctx.Err()
}
