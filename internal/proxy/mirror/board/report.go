package board

import (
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
	Unnamed   bool           `json:"unnamed"`   // Redis has refused it ClientName
	Unknown   []string       `json:"unknown_scripts"`
	Refused   []string       `json:"refused,omitempty"` // the unsupported commands that its clients have sent
	Rows      map[string]Row `json:"commands,omitempty"`
}

// Row is the statistics of one command, script or transaction.
type Row struct {
	Total  Counts `json:"total"`  // since the proxy started
	Recent Counts `json:"recent"` // of the last 30 to 60 seconds

	Error   string `json:"error,omitempty"`   // the last that only one store gave, after that store's name
	Lasting bool   `json:"lasting,omitempty"` // it says that the call cannot work, and none has worked since
}

// Counts are sums over calls.
type Counts struct {
	Calls    int64 `json:"calls"`
	Drops    int64 `json:"drops"`    // that the second store has not answered
	Errors   int64 `json:"errors"`   // that failed in only one store
	Compared int64 `json:"compared"` // the others, over which the sums below are taken
	Redis    Sums  `json:"redis"`
	Limitd   Sums  `json:"limitd"`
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
