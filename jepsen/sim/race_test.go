//go:build race && slow

package sim

// The race detector crashes when two threads run timers of one synctest bubble
// (golang.org/issue/78156). It finds races with one thread too.
func init() { childEnv = []string{"GOMAXPROCS=1"} }
