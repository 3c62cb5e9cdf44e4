package cluster

import "time"

// LogWriteTimes returns the distribution of synced writes since the start: upTo[i] of them
// took at most 2^i µs, and all of them together took sum.
func (n *Node) LogWriteTimes() (upTo []uint64, sum time.Duration) { return n.disk.WriteTimes() }
