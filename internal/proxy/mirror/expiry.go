package mirror

import (
	"context"
	"strconv"
	"strings"
	"time"
)

// startsCounter reports whether a call has created a counter only in the second store. That happens if the key is
// older than the mirror, or has expired between the two stores' calls. A client that sends EXPIRE only after the
// first increment sends none then, and the counter would lock its user out for ever.
func (c *call) startsCounter(second *summary) bool {
	cmd, step := c.commands[0], 1.0
	switch cmd.name {
	case "INCR", "DECR":
	case "INCRBY", "DECRBY", "INCRBYFLOAT", "HINCRBY", "HINCRBYFLOAT":
		step, _ = strconv.ParseFloat(string(cmd.args[len(cmd.args)-1]), 64)
	default:
		return false
	}
	if strings.HasPrefix(cmd.name, "DECR") {
		step = -step
	}
	return second != nil && second.Numbers[0] == step && c.first.Numbers[0] != step
}

// copyTTLs makes keys that lack a TTL in the second store expire when they do in the first. If that fails,
// limitd mirror finds them.
func (q *queue) copyTTLs(ctx context.Context, l *lane, keys []string) {
	var endless []string
	for i, ttl := range l.conn.ttls(keys) {
		if ttl == noTTL {
			endless = append(endless, keys[i])
		}
	}
	if len(endless) == 0 {
		return
	}
	if !l.first.isOpen() {
		l.first, _ = q.m.connect(ctx, l.store.Other(), l.login, firstTimeout)
	}
	var expires []*command
	for i, ttl := range l.first.ttls(endless) {
		if ttl != noTTL { // for a key that is gone, it is negative and deletes the key
			expires = append(expires, newCommand("PEXPIRE", endless[i], strconv.Itoa(ttl)))
		}
	}
	l.conn.exchange(expires)
}

const (
	noTTL        = -1
	firstTimeout = time.Second // short, because the lane's calls wait meanwhile
)

// ttls returns the result of PTTL for each key, up to the first failure.
func (c *conn) ttls(keys []string) (all []int) {
	if len(keys) == 0 || !c.isOpen() {
		return nil
	}
	var commands []*command
	for _, key := range keys {
		commands = append(commands, newCommand("PTTL", key))
	}
	replies, _ := c.exchange(commands)
	for _, r := range replies {
		if r.failed() {
			break
		}
		all = append(all, int(r.Numbers[0]))
	}
	return all
}
