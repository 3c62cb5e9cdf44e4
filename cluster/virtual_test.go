package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"limitd/internal/testutil/memnet"
)

// virtual runs f in virtual time, which advances only when all of the test's goroutines wait.
// Work and disk writes take no time, so no timeout depends on the load of the machine.
//
// A loop that waits for something must sleep, or the clock stands still. So it does while a
// goroutine waits for a sync.Mutex: a test must not let time pass while it holds one that
// a node may need. f cannot call t.Run or t.Parallel.
func virtual(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// The clock stops when the test ends, and some of Raft's goroutines end on a timer.
		t.Cleanup(func() { time.Sleep(10 * time.Minute) })
		f(t)
	})
}

// runVirtual runs f as a parallel subtest in virtual time.
func runVirtual(t *testing.T, name string, f func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		virtual(t, f)
	})
}

// network connects the nodes of all tests.
var network memnet.Network

// freeAddr is an address on network that no other test gets.
func freeAddr() string { return network.FreeAddr() }

// booted is a day before virtual time begins.
var booted = time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC)

// uptime stands in for the machine's boot clock, which does not follow virtual time.
func uptime() int64 { return int64(time.Since(booted)) }
