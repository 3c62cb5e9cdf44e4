//go:build race

package cluster

import "runtime"

func init() {
	raceDetector = true
	// The race detector crashes when two threads run timers of one synctest bubble
	// (golang.org/issue/78156). It finds races with one thread too.
	runtime.GOMAXPROCS(1)
}
