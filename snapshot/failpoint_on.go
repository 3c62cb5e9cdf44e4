//go:build failpoint

package snapshot

import (
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
)

// Failpoint marks a place where a crash must do no harm. It kills the process with SIGKILL if
// LIMITD_FAILPOINT is "name", or is "name=N" and this is the Nth call with that name. As in a power
// cut, no deferred function runs and nothing is flushed. If OnFailpoint is set, it is called instead.
func Failpoint(name string) {
	if OnFailpoint != nil {
		OnFailpoint(name)
		return
	}
	want, nth, _ := strings.Cut(os.Getenv("LIMITD_FAILPOINT"), "=")
	if want != name {
		return
	}
	hits.Lock()
	defer hits.Unlock()
	hits.n++
	n, err := strconv.Atoi(nth)
	if err == nil && hits.n < n {
		return
	}
	_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	select {} // wait for the signal
}

// OnFailpoint, if set, is called at every failpoint, on the goroutine that reached it. A simulation
// of several nodes in one process uses it to crash just one. Set it before opening any store.
var OnFailpoint func(name string)

// hits counts the calls of the failpoint that LIMITD_FAILPOINT names.
var hits struct {
	sync.Mutex
	n int
}
