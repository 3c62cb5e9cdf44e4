package board

import (
	"regexp"
	"time"

	"limitd/internal/base/switches"
)

// Proxy is a proxy's report of itself.
type Proxy struct {
	Name    string          `json:"name"`
	Seen    time.Time       `json:"seen"`    // by Redis's clock
	Redis   string          `json:"redis"`   // host:port of its --mirror
	Cluster string          `json:"cluster"` // the ID of the cluster that it serves; "" while that has no leader
	Switch  switches.Switch `json:"switch"`
	Paused  int64           `json:"paused"` // the number of the pause that it confirms, or 0

	Clients   int            `json:"clients"`
	Open      int            `json:"open"`      // sessions with a batch, a MULTI or a WATCH
	Queued    int            `json:"queued"`    // calls that the second store has not answered
	Databases []int          `json:"databases"` // in which its clients have run commands
	Unnamed   bool           `json:"unnamed"`   // always true, or limitd mirror 0.7.0 would take its connections for a bypass
	Unknown   []string       `json:"unknown_scripts"`
	Refused   []string       `json:"refused,omitempty"` // the unsupported commands that its clients have sent
	Rows      map[string]Row `json:"commands,omitempty"`
	Prefixes  []Usage        `json:"prefixes,omitempty"`
	Lost      int64          `json:"lost,omitempty"` // commands that may have run in the first store, which gave no result
}

// Usage describes the calls on the keys with one [Prefix].
type Usage struct {
	DB     int    `json:"db"`
	Prefix string `json:"prefix"`
	Misses int64  `json:"misses"` // calls that have found a value in only one store

	// The proxy does not know which patterns were imported, so it gives examples, which may be secrets.
	// A pattern such as app:rl:* that matches the lowest and the highest key matches all.
	Lowest  []byte `json:"lowest,omitempty"`
	Highest []byte `json:"highest,omitempty"`
	Missed  []byte `json:"missed,omitempty"` // the key of the last miss
}

var firstWord = regexp.MustCompile(`^[ -@{]{0,8}[a-zA-Z]{1,16}[[:punct:]]?`)

// Prefix returns a key up to its first word and the separator after that, such as "rl:" or ":1:django.". It may be empty.
func Prefix(key string) string { return firstWord.FindString(key) }

// Row is the statistics of one command, script or transaction.
type Row struct {
	Total  Counts `json:"total"`  // since the proxy started
	Recent Counts `json:"recent"` // of the last 30 to 60 seconds

	Error   string `json:"error,omitempty"`   // the last that only one store gave, after that store's name
	Lasting bool   `json:"lasting,omitempty"` // it says that the call cannot work, and none has worked since
	Refusal string `json:"refusal,omitempty"` // the last of the first store, after its name
}

// Counts are sums over calls.
type Counts struct {
	Calls    int64 `json:"calls"`
	Drops    int64 `json:"drops"`    // that the second store has not answered
	Errors   int64 `json:"errors"`   // that failed in only one store
	Compared int64 `json:"compared"` // the others, over which the sums below are taken
	Redis    Sums  `json:"redis"`
	Limitd   Sums  `json:"limitd"`

	Refusals int64 `json:"refusals"` // commands that the first store has not run; they are no calls
}

// MaxNumbers is how many of a reply's numbers are summed.
const MaxNumbers = 6

// Sums are one store's part of Counts.
type Sums struct {
	Seconds float64             `json:"seconds"`
	Numbers [MaxNumbers]float64 `json:"numbers"` // by their position in the reply
}

// Add adds other to c.
func (c *Counts) Add(other Counts) {
	c.Calls += other.Calls
	c.Drops += other.Drops
	c.Errors += other.Errors
	c.Refusals += other.Refusals
	c.Compared += other.Compared
	c.Redis.add(other.Redis)
	c.Limitd.add(other.Limitd)
}

func (s *Sums) add(other Sums) {
	s.Seconds += other.Seconds
	for i, n := range other.Numbers {
		s.Numbers[i] += n
	}
}
