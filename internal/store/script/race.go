//go:build race

package script

// slowdown stretches MaxTime for the race detector.
const slowdown = 20
