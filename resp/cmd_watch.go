package resp

import (
	"errors"
	"fmt"

	"github.com/tidwall/redcon"

	"limitd/internal/base/buffers"
	"limitd/limiter"
)

// WATCH asks the leader for a fingerprint of each key, and EXEC sends them back. The leader
// keeps nothing, so a watch outlives a failover.

const (
	// maxWatched bounds the keys that one connection watches. Dramatiq watches one for each second of its
	// window. Each key is a call of the transaction, whose answer takes a few of the 64 KiB that the leader
	// stores for a resend. So a much higher bound would turn a lost reply into INDOUBT.
	maxWatched = 10_000

	// watchedOverhead is the memory of a watched key beyond its name.
	watchedOverhead = 160
)

var (
	errWatchCount  = fmt.Errorf("a connection can watch at most %d keys", maxWatched)
	errWatchMemory = errors.New("watched keys and buffers of all connections have reached resp.max_buffers")
)

type keyInDB struct {
	db  uint8
	key string
}

type watchedKey struct {
	keyInDB
	fingerprint string
}

// watching is a connection's state between WATCH and EXEC.
type watching struct {
	keys   []watchedKey // in a fixed order, because a resent EXEC must make the same calls
	has    map[keyInDB]bool
	bytes  int           // of the keys' names; they count towards the size of the transaction
	mem    buffers.Share // of resp.max_buffers
	failed bool          // a WATCH failed, so EXEC must not run unguarded
}

// clear forgets the keys and releases their memory.
func (w *watching) clear() {
	w.mem.Hold(0)
	*w = watching{}
}

// abort makes the next EXEC fail, for which it needs no keys.
func (w *watching) abort() {
	w.clear()
	w.failed = true
}

// add watches further keys. One that is already watched keeps its first fingerprint.
// After an error, the caller must abort the watch or end the session.
func (w *watching) add(srv *Server, keys []watchedKey) error {
	if len(keys) == 0 {
		return nil
	}
	if w.has == nil {
		w.keys = make([]watchedKey, 0, len(keys))
		w.has = make(map[keyInDB]bool, len(keys))
		w.mem.Of = &srv.buffers
	}
	for _, k := range keys {
		if !w.has[k.keyInDB] {
			w.has[k.keyInDB] = true
			w.keys = append(w.keys, k)
			w.bytes += len(k.key)
		}
	}
	most := max(minQueuedBytes, srv.cfg.MaxRequestBytes)
	switch {
	case len(w.keys) > maxWatched:
		return errWatchCount
	case w.bytes > most:
		return fmt.Errorf("a connection can watch at most %d bytes of keys (resp.max_request_bytes)", most)
	case !w.mem.Hold(w.bytes + watchedOverhead*cap(w.keys)):
		return errWatchMemory
	}
	return nil
}

func watchCommand() *command {
	cmd := blocking(watchKeys, &command{
		name: "watch", since: "0.2.0", arity: -2, needs: MayLimit | MayData, lastKey: -1, flags: "noscript fast", args: keyArgs,
		summary: "Makes the next EXEC fail if one of the keys has changed.",
	})
	cmd.inMulti = immediate
	return cmd
}

func watchKeys(c *client, dst []byte, args [][]byte) ([]byte, error) {
	if c.tx.open {
		return redcon.AppendError(dst, "ERR WATCH inside MULTI is not allowed"), nil
	}
	keys, err := c.fingerprints(args[1:])
	if err == nil {
		err = c.watching.add(c.srv, keys)
	}
	// After a redirect, a client returns the connection to its pool without UNWATCH.
	if err != nil && !isRedirect(err.Error()) {
		c.watching.abort()
	}
	if err == errWatchMemory {
		return redcon.AppendError(dst, "OOM "+err.Error()), nil
	}
	return redcon.AppendOK(dst), err
}

// fingerprints asks the leader for the present state of keys.
func (c *client) fingerprints(keys [][]byte) ([]watchedKey, error) {
	if len(keys) > maxWatched {
		return nil, errWatchCount
	}
	db := uint8(c.db.Load())
	body := &limiter.Body{Args: append([][]byte{[]byte(limiter.CommandWatch)}, keys...)}
	reply, err := c.srv.svc.Run(c.user(), limiter.Call{Op: limiter.Command, NS: db, Body: body})
	if err != nil {
		return nil, err
	}
	watched := make([]watchedKey, min(len(keys), len(reply.Items)))
	for i := range watched {
		watched[i] = watchedKey{keyInDB{db, string(keys[i])}, reply.Items[i].Text}
	}
	return watched, nil
}

func unwatch(c *client, dst []byte, _ [][]byte) []byte {
	c.watching.clear()
	return redcon.AppendOK(dst)
}

// gatherWatched gathers the calls that begin a transaction with watched keys.
func (c *client) gatherWatched(keys []watchedKey) {
	for _, k := range keys {
		call := c.call(unheard)
		call.Op = limiter.Command
		call.NS = k.db
		call.Body = c.s.chunk.NewCommand([]byte(limiter.CommandUnchanged), []byte(k.key), []byte(k.fingerprint))
	}
}
