package main

const (
	withRoom = "1000000 1000 3600 1"
	usedUp   = "0 1 86400 1"
)

const workloadKeys = 100_000

// roomyKey is one that has room: not one of those that prepare uses up.
func roomyKey(i int) string { return keyName(1_000_000 + i) }
