package call

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"limitd/internal/policy"
	"limitd/internal/syntax"
	"limitd/limiter/internal/record"
)

// MaxID is the longest ID or name of a hold, in bytes.
const MaxID = syntax.MaxID

// Owner identifies the user whose ID space and quota a call uses. Zero is the default user.
type Owner uint64

// OwnerOf returns the owner for a user's name.
func OwnerOf(user string) Owner {
	if user == "default" {
		return 0
	}
	sum := sha256.Sum256([]byte(user))
	return Owner(binary.LittleEndian.Uint64(sum[:]) | 1)
}

// IDSubkey is the subkey of what an owner stores under an ID.
func IDSubkey(o Owner) []byte { return record.IDSubkey(uint64(o)) }

// IDTTL is how long the ID of a call is remembered, given the node's default.
func IDTTL(c *Call, byDefault time.Duration) time.Duration {
	if c.Body != nil && c.Body.IDTTL > 0 {
		return time.Duration(c.Body.IDTTL)
	}
	return byDefault
}

// Digest is a hash of what a repeat of a call must have in common with it: the operation, and its
// keys, limits and costs, or its policy and attributes.
func Digest(c *Call) [16]byte {
	if c.Op == Check {
		return checkDigest(c)
	}
	b := append(make([]byte, 0, 256), byte(c.Op)|oneIf(c.Force)<<7)
	sum := sha256.Sum256(operations[c.Op].digest(b, c))
	return [16]byte(sum[:])
}

// checkDigest is Digest for a check. The order of the attributes does not matter.
func checkDigest(c *Call) [16]byte {
	k := c.Body.Check
	b := appendBytes(appendBytes(append(make([]byte, 0, 256), byte(Check)), k.Policy), c.Body.Hold.Name)
	for i := range k.Items {
		it := k.Items[i]
		it.Attrs = slices.SortedFunc(slices.Values(it.Attrs), func(a, b policy.Attr) int { return bytes.Compare(a.Name, b.Name) })
		it.Attrs = slices.DeleteFunc(it.Attrs, policy.Attr.ForBans)
		b = it.append(b)
	}
	sum := sha256.Sum256(b)
	return [16]byte(sum[:])
}
