package data

import (
	"bytes"

	"limitd/internal/store/txn"
)

// streak is a series of a script's commands that each add or remove a few entries of the same
// collection. The collection stays open, and its pages are written once, when the streak ends.
//
// A rollback cannot undo one command of a streak. So a command joins only if it cannot fail
// after its first change. Any other command ends the streak, and runs as usual.
type streak struct {
	key      []byte // of the last command that could have joined
	follows  bool   // that was the previous command
	open     bool   // DB.v is the collection
	unsaved  bool
	reserved int   // bytes that the host has granted, and no command has used
	failure  Reply // an error that must fail the script
}

const (
	maxStreakArgs  = 16      // longer commands share their page writes anyway
	maxStreakBytes = 1 << 20 // read or added; this bounds the writes at the end
	entryOverhead  = 32      // the most bytes that an entry takes besides its arguments
)

// BeforeCommand must be called before every command of a script, of whatever kind, and outside
// that command's savepoint. args begins with its name in lower case.
func (db *DB) BeforeCommand(args [][]byte) {
	s := &db.streak
	growth, ok := streakGrowth(args)
	if ok && s.follows && bytes.Equal(args[1], s.key) && db.joinStreak(growth) {
		return
	}
	db.endStreak()
	s.follows = ok
	if ok {
		s.key = append(s.key[:0], args[1]...)
	}
}

// AfterScript must be called before a script's savepoint ends. If it returns an error reply, the
// caller must roll the script back.
func (db *DB) AfterScript() Reply {
	db.endStreak()
	failure := db.streak.failure
	db.streak = streak{key: db.streak.key}
	return failure
}

// streakGrowth reports whether a command can be part of a streak, and the most bytes that it adds.
func streakGrowth(args [][]byte) (growth int, ok bool) {
	if len(args) < 3 || len(args) > maxStreakArgs {
		return 0, false
	}
	switch string(args[0]) {
	case "zrem", "hdel", "srem":
		return 0, true
	case "zadd", "zincrby", "hset", "hmset", "hsetnx", "hincrby", "sadd", "lpush", "rpush":
		for _, arg := range args[2:] {
			if len(arg) > MaxMember {
				return 0, false
			}
			growth += 2*len(arg) + entryOverhead
		}
		return growth, true
	}
	return 0, false
}

// joinStreak opens the collection if necessary, and reports whether the command is clear of all limits.
func (db *DB) joinStreak(growth int) bool {
	s := &db.streak
	v := &db.v
	// v is usually what the previous command has left, which spares small collections a second lookup.
	if !s.open && v.suitsStreak() {
		db.visited = 0
		db.inStreak(func() { db.lookup(s.key) })
		s.open = true
	}
	if !v.suitsStreak() { // it has shrunk, or the previous command was refused before it opened this key
		return false
	}
	if v.len()+maxStreakArgs > MaxLength || v.bytes+int64(growth) > MaxBytes {
		return false
	}
	if v.touched > maxStreakBytes || db.Tx.Size() > txn.MaxSize/2 {
		return false
	}
	if growth > 0 {
		if db.Room(max(0, growth-s.reserved)) != "" {
			return false
		}
		s.reserved = max(s.reserved, growth)
	}
	db.Tx.AddWork(1 + len(v.root.node)/256 + 3*int(v.height)) // the search, whose pages are charged only when first read
	return true
}

// suitsStreak reports whether the collection has pages, and one command of a streak cannot empty it.
func (v *value) suitsStreak() bool { return v.height > 0 && v.len() > maxStreakArgs }

// postpone takes the place of save for a command of the streak.
func (s *streak) postpone(v *value) {
	added := int(max(0, v.bytes-v.bytesBefore))
	s.reserved -= added
	s.unsaved = true
	v.touched += added
	v.bytesBefore = v.bytes
	v.changed = false
}

func (db *DB) endStreak() {
	s := &db.streak
	if !s.open {
		return
	}
	if s.unsaved {
		db.inStreak(db.v.write)
	}
	db.ReturnRoom(s.reserved)
	s.open = false
	s.unsaved = false
	s.reserved = 0
}

// inStreak does work that belongs to no single command. It fails only if the stored value is unreadable.
func (db *DB) inStreak(work func()) {
	defer func() {
		if cause := recover(); cause != nil {
			db.streak.failure = errorFor(cause)
		}
	}()
	work()
}
