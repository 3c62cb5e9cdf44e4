package logstore

import (
	"errors"

	"github.com/hashicorp/raft"
)

type stoppedClock struct{}

func (stoppedClock) Boot() int64 { return 0 }

// brokenBolt is a backend that fails as told.
type brokenBolt struct {
	Backend
	deletes int   // 1: only the first truncation succeeds
	fail    error // of every other write
}

func (b *brokenBolt) StoreLogs(logs []*raft.Log) error {
	if b.fail != nil {
		return b.fail
	}
	return b.Backend.StoreLogs(logs)
}

func (b *brokenBolt) SetValues(v Values) error {
	if b.fail != nil {
		return b.fail
	}
	return b.Backend.SetValues(v)
}

func (b *brokenBolt) DeleteRange(lo, hi uint64) error {
	if b.deletes == 1 {
		b.deletes = -1
	} else if b.deletes < 0 {
		return errors.New("interrupted")
	}
	return b.Backend.DeleteRange(lo, hi)
}
