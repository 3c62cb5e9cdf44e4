package workload

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// The users of floods. They are apart from the others, whom fair scheduling must keep serving.
const (
	FloodUser      = "flood"
	AsyncFloodUser = "async-flood"
)

const (
	floodConnections = 100
	floodPipeline    = 64
	floodDatabase    = "9"
	// The loop makes the leader the bottleneck, with a backlog of seconds.
	floodScript = `for i = 1, 5000 do end return redis.call("INCR", KEYS[1])`
)

// Flood counts how the calls of a flood ended.
type Flood struct {
	Done, Refused, InDoubt atomic.Int64
}

func (f *Flood) String() string {
	return fmt.Sprintf("%d done, %d refused, %d in doubt", f.Done.Load(), f.Refused.Load(), f.InDoubt.Load())
}

// Flood increments key through node, far faster than the leader can, until ctx ends.
func (d Dialer) Flood(ctx context.Context, node, key string) *Flood {
	var f Flood
	var all sync.WaitGroup
	batch := bytes.Repeat(appendCommand(nil, "EVAL", floodScript, "1", key), floodPipeline)
	for range floodConnections {
		all.Go(func() {
			c, err := d.floodConn(node)
			if err != nil {
				return
			}
			defer c.Close()
			for ctx.Err() == nil && f.exchange(c, batch) {
			}
		})
	}
	all.Wait()
	return &f
}

func (d Dialer) floodConn(node string) (*conn, error) {
	raw, err := d(node, time.Second)
	if err != nil {
		return nil, err
	}
	c := newConn(raw)
	if _, err := c.do(5*time.Second, "SELECT", floodDatabase); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// exchange sends one pipeline, and reports whether the connection is still good.
func (f *Flood) exchange(c *conn, batch []byte) bool {
	c.SetDeadline(time.Now().Add(10 * time.Second))
	c.Write(batch) // a failure shows in the replies
	for left := int64(floodPipeline); left > 0; left-- {
		_, err := c.reply(0)
		refusal, answered := errors.AsType[replyError](err)
		switch {
		case err == nil:
			f.Done.Add(1)
		case !answered:
			f.InDoubt.Add(left)
			return false
		case refusal.code() == "INDOUBT":
			f.InDoubt.Add(1)
		default:
			f.Refused.Add(1)
		}
	}
	return true
}

// Flooded returns the value of a flood's key.
func (d Dialer) Flooded(node, key string) (int64, error) {
	c, err := d.floodConn(node)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	reply, err := c.do(2*time.Second, "GET", key)
	if text, ok := reply.(string); ok {
		return strconv.ParseInt(text, 10, 64)
	}
	return 0, err
}
