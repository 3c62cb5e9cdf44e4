package client

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// ShuffleShard assigns a tenant size of the pools 0 to pools-1, in ascending order, so that a noisy
// tenant shares all its pools with few others: 1 in 28 for 2 of 8. Adding a pool changes at most
// one of a tenant's pools. It panics unless 1 <= size <= pools <= 65536.
//
// The result is the same in every process and release: the pools with the lowest SHA-256 of their
// number, as two big-endian bytes, followed by the tenant.
func ShuffleShard(tenant string, pools, size int) []int {
	if size < 1 || size > pools || pools > 1<<16 {
		panic("limitd: ShuffleShard needs 1 <= size <= pools <= 65536")
	}
	order, hashes, text := make([]int, pools), make([][sha256.Size]byte, pools), append([]byte{0, 0}, tenant...)
	for i := range order {
		binary.BigEndian.PutUint16(text, uint16(i))
		order[i], hashes[i] = i, sha256.Sum256(text)
	}
	slices.SortFunc(order, func(a, b int) int { return bytes.Compare(hashes[a][:], hashes[b][:]) })
	return slices.Sorted(slices.Values(order[:size]))
}
