// Package switches defines the mirror's switch, which says whether Redis or limitd answers.
//
// Both stores keep a copy, and the later one holds. A cluster has one switch for each Redis.
package switches

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"
	"time"
)

// Store is Redis or Limitd.
type Store string

const (
	Redis  Store = "redis"
	Limitd Store = "limitd"
)

// Other returns the other store.
func (s Store) Other() Store {
	if s == Limitd {
		return Redis
	}
	return Limitd
}

const (
	// Pause is the longest time for which the proxies hold commands.
	Pause = 2 * time.Second
	// Accepting is the part of a pause in which limitd accepts copies and the switch. In the rest, the
	// proxies learn the result.
	Accepting = 1700 * time.Millisecond

	// MaxRecords is the number of Redis servers for which a cluster keeps a switch.
	MaxRecords = 64
)

// Switch is one position of the switch. In the zero value, Redis answers.
type Switch struct {
	Number int64 `json:"number"`
	Limitd bool  `json:"limitd"`
}

// Store returns the store that answers.
func (s Switch) Store() Store {
	if s.Limitd {
		return Limitd
	}
	return Redis
}

// Later returns the position that holds. If the numbers are equal, the way back wins.
func Later(a, b Switch) Switch {
	switch {
	case a.Number > b.Number:
		return a
	case a.Number < b.Number:
		return b
	}
	return Switch{a.Number, a.Limitd && b.Limitd}
}

// IDLength is the length of an [ID].
const IDLength = 16

// ID names the Redis at host:port. It is a hash, because a node's probe needs no login.
func ID(addr string) string {
	sum := sha256.Sum256([]byte(strings.ToLower(addr)))
	return hex.EncodeToString(sum[:IDLength/2])
}

// Record is limitd's copy of a switch.
type Record struct {
	Switch
	Next  int64 `json:"next,omitempty"`  // the number for which a pause has begun
	Until int64 `json:"until,omitempty"` // the cluster time at which limitd stops accepting it
}

// PausedFor reports whether the pause for a number still lasts.
func (r Record) PausedFor(number, now int64) bool { return r.Next == number && now < r.Until }

// Records are a cluster's switches, by ID.
type Records map[string]Record

// Encode returns the records as they are stored.
func (all Records) Encode() []byte {
	b, _ := json.Marshal(all) // it has only numbers and booleans
	return b
}

// Decode reads what Encode has written. No bytes mean no records.
func Decode(b []byte) (Records, error) {
	all := Records{}
	if len(b) == 0 {
		return all, nil
	}
	err := json.Unmarshal(b, &all)
	return all, err
}
