// Package shards defines the map that gives each of Redis Cluster's slots to one shard. It is pure.
//
// Each shard is a cluster of its own, and keeps a copy of the map. Every new version is first committed by
// shard 0, on the condition that it has the previous one. limitd shard then gives it to the others.
package shards

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

const (
	Slots     = 16384
	MaxShards = 64
	MaxAddr   = 512 // bytes of a shard's addresses
)

var crcTable = func() (table [256]uint16) {
	for i := range table {
		crc := uint16(i) << 8
		for range 8 {
			crc = crc<<1 ^ 0x1021*(crc>>15)
		}
		table[i] = crc
	}
	return table
}()

// Slot is the CRC-16/XMODEM of a key or its {hash tag}.
func Slot(key []byte) int {
	_, rest, _ := bytes.Cut(key, []byte("{"))
	if tag, _, closed := bytes.Cut(rest, []byte("}")); closed && len(tag) > 0 {
		key = tag
	}
	var crc uint16
	for _, b := range key {
		crc = crc<<8 ^ crcTable[byte(crc>>8)^b]
	}
	return int(crc % Slots)
}

// Range is the slots from Start up to, but without, End.
type Range struct {
	Start int `json:"start"`
	End   int `json:"end"`
}

// All is the range of an unsharded cluster.
var All = Range{0, Slots}

// Has reports whether a slot is in the range.
func (r Range) Has(slot int) bool { return r.Start <= slot && slot < r.End }

// Len is the number of slots.
func (r Range) Len() int { return r.End - r.Start }

// Covers reports whether r has all slots of other.
func (r Range) Covers(other Range) bool {
	return other.Len() == 0 || (r.Start <= other.Start && other.End <= r.End)
}

// Halves returns the slots that stay in a split, and those that move.
func (r Range) Halves() (staying, moving Range) {
	middle := r.Start + r.Len()/2
	return Range{r.Start, middle}, Range{middle, r.End}
}

func (r Range) String() string {
	if r.Len() == 0 {
		return "none"
	}
	return fmt.Sprintf("%d-%d", r.Start, r.End-1)
}

// Shard is one entry of the map.
type Shard struct {
	Addr string `json:"addr"` // host:port, or several with commas
	// Cluster is the ID and the generation of the only cluster that may serve the slots. After a restore or a
	// recovery, a cluster may have an old map that gives it too many.
	Cluster string `json:"cluster"`
	Slots   Range  `json:"slots"`
}

// Step is how far a split has come. Its new shard is the last of the map.
type Step string

const (
	Done    Step = ""
	Planned Step = "planned" // the new shard has no slots, and the proxies open its port
	Moving  Step = "moving"  // it has its slots, but nobody serves them while their keys are copied
	Serving Step = "serving" // it serves, and the source deletes its copies
)

// Map is one version of the map.
type Map struct {
	ID      string  `json:"id"` // random, and the same in all versions
	Version int64   `json:"version"`
	Shards  []Shard `json:"shards"`
	Step    Step    `json:"step,omitempty"`
	Source  int     `json:"source,omitempty"` // the shard that is being split
}

// Last is the number of the newest shard.
func (m *Map) Last() int { return len(m.Shards) - 1 }

// Owner returns the shard that has a slot.
func (m *Map) Owner(slot int) int {
	return slices.IndexFunc(m.Shards, func(s Shard) bool { return s.Slots.Has(slot) })
}

// Find returns the shard that a cluster serves, or -1.
func (m *Map) Find(cluster string) int {
	return slices.IndexFunc(m.Shards, func(s Shard) bool { return s.Cluster == cluster })
}

// Arriving reports whether a shard still waits for its keys.
func (m *Map) Arriving(shard int) bool {
	return shard == m.Last() && (m.Step == Planned || m.Step == Moving)
}

// Awaited returns the slots that the arriving shard has, or is to get.
func (m *Map) Awaited() Range {
	if m.Step == Planned {
		_, moving := m.Shards[m.Source].Slots.Halves()
		return moving
	}
	return m.Shards[m.Last()].Slots
}

// Leaving reports whether a shard's keys are being copied.
func (m *Map) Leaving(shard int) bool { return shard == m.Source && m.Step == Moving }

// Stored returns the slots of which a shard has all keys.
func (m *Map) Stored(shard int) Range {
	switch {
	case m.Arriving(shard):
		return Range{}
	case m.Leaving(shard):
		return Range{m.Shards[shard].Slots.Start, m.Shards[m.Last()].Slots.End}
	}
	return m.Shards[shard].Slots
}

// Next returns a copy with the next version.
func (m Map) Next() Map {
	m.Version++
	m.Shards = slices.Clone(m.Shards)
	return m
}

// HandOver returns the version that follows the step Planned.
func (m Map) HandOver() Map {
	m = m.Next()
	m.Step = Moving
	m.Shards[m.Source].Slots, m.Shards[m.Last()].Slots = m.Shards[m.Source].Slots.Halves()
	return m
}

// Check returns an error unless the map is within its bounds, and each slot has one owner.
func (m *Map) Check() error {
	const maxID = 64
	switch {
	case m.ID == "" || len(m.ID) > maxID || m.Version < 1:
		return errors.New("the map needs an ID and a version")
	case len(m.Shards) > MaxShards:
		return fmt.Errorf("there are at most %d shards", MaxShards)
	case !slices.Contains([]Step{Done, Planned, Moving, Serving}, m.Step):
		return fmt.Errorf("unknown step %.20q", m.Step)
	case m.Step != Done && (m.Source < 0 || m.Source >= m.Last()):
		return errors.New("the split has no source")
	}
	owned := 0
	for i, s := range m.Shards {
		overlaps := func(other Shard) bool {
			return max(s.Slots.Start, other.Slots.Start) < min(s.Slots.End, other.Slots.End)
		}
		switch {
		case s.Addr == "" || len(s.Addr) > MaxAddr:
			return fmt.Errorf("the addresses of a shard have 1 to %d bytes; use a name for its nodes", MaxAddr)
		case len(s.Cluster) > maxID || m.Find(s.Cluster) != i:
			return fmt.Errorf("shard %d needs a cluster of its own", i)
		case s.Slots.Start > s.Slots.End || !All.Covers(s.Slots) || slices.ContainsFunc(m.Shards[:i], overlaps):
			return fmt.Errorf("shard %d has invalid slots", i)
		}
		owned += s.Slots.Len()
	}
	if owned != Slots {
		return errors.New("some slots have no shard")
	}
	return nil
}

// State is a shard's record.
type State struct {
	Map
	Self  int    `json:"self"`
	Since int64  `json:"since"` // the cluster time at which it got this version
	Base  uint64 `json:"base"`  // the base index of that entry
}

// Decode reads and checks a State, or a Map, in JSON.
func Decode(b []byte) (*State, error) {
	var s State
	if err := json.Unmarshal(b, &s); err != nil {
		return nil, fmt.Errorf("invalid shard map: %w", err)
	}
	if s.Self < 0 || s.Self > s.Last() {
		return nil, errors.New("invalid shard map: it lacks this shard")
	}
	if err := s.Check(); err != nil {
		return nil, fmt.Errorf("invalid shard map: %w", err)
	}
	return &s, nil
}

// Info is what a leader says of its cluster.
type Info struct {
	State     *State `json:"state"` // nil unless it is a shard
	Cluster   string `json:"cluster"`
	Now       int64  `json:"now"`    // cluster time
	Offset    int64  `json:"offset"` // of the calendar
	Keys      int    `json:"keys"`   // as DBSIZE counts them
	MaxMemory int64  `json:"max_memory"`
	Obstacle  string `json:"obstacle"` // what it stores that a shard cannot have, or ""
	Source    string `json:"source"`   // the ID of the cluster from whose backup it was restored
	Users     string `json:"users"`    // a digest; only an administrator gets it
}
