package client

import (
	"context"
	"runtime"

	"github.com/redis/go-redis/v9"

	"limitd/internal/base/redisclient"
)

// Charges that begin at the same moment go to the node in one write, which it decides and replicates
// together. A batch never waits for another one or for a timer: its first call lets the goroutines that
// are ready to run add theirs, and then sends it on a connection of the pool.

const maxBatch = 64

// sharing says with which others a call may be sent. The zero value sends it alone.
//
// The calls of a batch are answered together, so under asynchronous durability all of them wait for
// the commit if one has to. Holds, retries, waiting calls and calls without an ID are sent alone.
type sharing struct {
	// allowed is set for charges with an ID, which can be repeated if the connection breaks. It is
	// not set for holds, because they would make an asynchronous batch wait for the commit.
	allowed bool
	policy  string // policies differ in durability
}

// batchKey is what the calls of a batch have in common.
type batchKey struct {
	sharing
	deadline int64 // in Unix milliseconds, so that no call ends early, or more than that late
}

type batch struct {
	ctx      context.Context // of the call with the latest deadline
	commands []redis.Cmder
	done     chan struct{}
}

// run sends a command and stores the outcome in it. ctx is the cohort's, or that with an earlier deadline.
func (g *cohort) run(ctx context.Context, cmd *redis.Cmd, with sharing) {
	if !with.allowed || g.running.Load() == 1 {
		g.pool.Process(ctx, cmd)
		return
	}
	deadline, _ := ctx.Deadline()
	key := batchKey{with, deadline.UnixMilli()}
	b, first := g.add(ctx, key, cmd)
	if !first {
		<-b.done
		return
	}
	defer close(b.done)
	runtime.Gosched()
	g.seal(key, b)
	b.send(g.pool.Client)
}

func (b *batch) send(to *redisclient.Client) {
	if len(b.commands) == 1 {
		to.Process(b.ctx, b.commands[0])
		return
	}
	pipe := to.Pipeline()
	pipe.BatchProcess(b.ctx, b.commands...)
	_, err := pipe.Exec(b.ctx)
	for _, cmd := range b.commands {
		if cmd.Err() == nil && cmd.(*redis.Cmd).Val() == nil { // go-redis does not pass on a refusal of its handshake
			cmd.SetErr(err)
		}
	}
}

func (g *cohort) add(ctx context.Context, key batchKey, cmd redis.Cmder) (b *batch, first bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	b = g.gathering[key]
	first = b == nil || len(b.commands) == maxBatch
	if first {
		b = &batch{ctx: ctx, done: make(chan struct{})}
		g.gathering[key] = b
	}
	own, _ := ctx.Deadline()
	if latest, _ := b.ctx.Deadline(); own.After(latest) {
		b.ctx = ctx
	}
	b.commands = append(b.commands, cmd)
	return b, first
}

// seal keeps further calls out of a batch.
func (g *cohort) seal(key batchKey, b *batch) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.gathering[key] == b {
		delete(g.gathering, key)
	}
}
