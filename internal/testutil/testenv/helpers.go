package testenv

import (
	"bytes"
	"sync"
	"testing"
	"time"
)

// Must ends the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Poller returns a function that polls ok at an interval, and ends the test unless it is true within limit.
func Poller(limit, interval time.Duration) func(t testing.TB, what string, ok func() bool) {
	return func(t testing.TB, what string, ok func() bool) {
		t.Helper()
		for deadline := time.Now().Add(limit); !ok(); time.Sleep(interval) {
			if time.Now().After(deadline) {
				t.Fatalf("waited %s for %s", limit, what)
			}
		}
	}
}

// Output collects what a process or a logger prints. It is safe for concurrent use.
type Output struct {
	mu sync.Mutex
	b  bytes.Buffer
}

// Write appends p to the output.
func (o *Output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

// String returns the output so far.
func (o *Output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.String()
}
