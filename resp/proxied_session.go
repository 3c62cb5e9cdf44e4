package resp

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/tidwall/redcon"

	"limitd/internal/proxy/link"
	"limitd/limiter"
)

// A session moves between nodes as two strings, which the proxy keeps: its settings, and the queue of
// its open transaction. Both come back from a client, so resume checks them as it would check commands.
// internal/proxy/link/FORMAT.md has the layouts.

const (
	sessionVersion = 1
	maxFingerprint = 64
)

// switches lists the session's boolean settings, in the order of their bits.
func (c *client) switches() [11]*bool {
	t := &c.track
	return [...]*bool{
		&c.mute, &c.skipNext, &c.tx.open, &c.tx.failed, &c.watching.failed,
		&t.on, &t.bcast, &t.optIn, &t.optOut, &t.noLoop, &t.caching,
	}
}

// describeSession adds the session to the reply of a batch, with the commands that were queued since the last one.
func (c *client) describeSession(reply *link.Reply) {
	if c.user() == nil {
		return // a client cannot change anything before it has logged in
	}
	b := c.appendSession(c.s.session[:0])
	size := len(b)
	for _, q := range c.tx.queue[c.tx.described:] {
		b = binary.AppendUvarint(b, q.tag)
		b = link.AppendList(b, q.args)
	}
	reply.Session, reply.Queue = b[:size], b[size:]
	reply.KeepsQueue = c.tx.described > 0
	c.tx.described = len(c.tx.queue)
	if cap(b) <= keepSize {
		c.s.session = b
	}
}

func (c *client) appendSession(dst []byte) []byte {
	var bits uint64
	for i, on := range c.switches() {
		bits |= uint64(oneIf(*on)) << i
	}
	dst = append(dst, sessionVersion, byte(c.proto.Load()), byte(c.db.Load()))
	dst = binary.AppendUvarint(dst, bits)
	dst = binary.AppendUvarint(dst, c.tag)
	for _, name := range [...]string{c.name, c.libName, c.libVer} { // only this goroutine writes them
		dst = link.AppendField(dst, name)
	}
	dst = link.AppendList(dst, c.track.prefixes)
	dst = binary.AppendUvarint(dst, uint64(len(c.watching.keys)))
	for _, k := range c.watching.keys {
		dst = link.AppendField(link.AppendField(append(dst, k.db), k.key), k.fingerprint)
	}
	return c.receipts.Append(dst)
}

// resume is RL.RESUME session queue.
func resume(c *client, dst []byte, args [][]byte) []byte {
	if c.proxied.running {
		return refuseNested(c, dst, args)
	}
	if err := c.restoreSession(args[1], args[2]); err != nil {
		c.mute, c.quit = false, errQuit // the session is restored only in part
		return redcon.AppendError(dst, errResume+err.Error())
	}
	c.ignoreMute = c.mute
	return redcon.AppendOK(dst)
}

const errResume = "ERR cannot resume the session: "

var (
	errSession = errors.New("it is damaged, or from a later release")
	errQueue   = errors.New("this node refuses a command of its transaction")
)

func (c *client) restoreSession(session, queue []byte) error {
	in := link.Fields{Rest: session}
	version, protocol, db := in.Number(255), in.Number(3), in.Number(limiter.Namespaces-1)
	bits, tag := in.Number(1<<len(c.switches())-1), in.Number(1<<64-1)
	names := [...][]byte{in.Field(), in.Field(), in.Field()}
	prefixes := in.List(maxPrefixes)
	var watched []watchedKey
	for range in.Number(maxWatched) {
		keyDB, key, fingerprint := in.Number(limiter.Namespaces-1), in.Field(), in.Field()
		if in.Bad || c.srv.svc.CheckKeys(key) != nil || len(fingerprint) > maxFingerprint {
			return errSession
		}
		watched = append(watched, watchedKey{keyInDB{uint8(keyDB), string(key)}, string(fingerprint)})
	}
	receipts, ok := limiter.ReadReceipts(in.Rest)
	if in.Bad || !ok || version != sessionVersion || protocol < 2 || new(tracking).collision(prefixes) != "" {
		return errSession
	}
	for _, name := range names {
		if badName(name) != "" {
			return errSession
		}
	}
	c.watching.clear()
	if err := c.watching.add(c.srv, watched); err != nil {
		return err
	}

	c.proto.Store(uint32(protocol))
	c.db.Store(uint32(db))
	c.mu.Lock()
	c.name, c.libName, c.libVer = string(names[0]), string(names[1]), string(names[2])
	c.mu.Unlock()
	c.receipts = receipts
	c.track = tracking{}
	for _, prefix := range prefixes {
		c.track.prefixes = append(c.track.prefixes, bytes.Clone(prefix))
	}
	failed, err := c.restoreQueue(queue)
	for i, on := range c.switches() {
		*on = bits&(1<<i) != 0
	}
	if err == nil && failed && !c.tx.failed { // EXEC would abort, although another node may have run it
		err = errQueue
	}
	if !c.tx.open {
		c.tx.mem.Hold(0)
		c.tx = transaction{}
		c.queuing.Store(0)
	}
	c.tag = tag
	c.tracks.Store(c.track.on)
	return err
}

// restoreQueue opens a transaction and queues the commands. It reports whether this node has refused any.
func (c *client) restoreQueue(queue []byte) (failed bool, _ error) {
	multi(c, nil, nil)
	c.mute = true // the client has had its replies
	in := link.Fields{Rest: queue}
	for len(in.Rest) > 0 {
		c.tag = in.Number(1<<64 - 1)
		args := in.List(c.srv.cfg.MaxArgs)
		if cmd := c.srv.table.resolve(args); in.Bad || len(args) == 0 || (cmd != nil && cmd.inMulti == immediate) {
			return true, errSession
		}
		c.exec(args)
	}
	c.tx.described = len(c.tx.queue)
	return c.tx.failed, nil
}
