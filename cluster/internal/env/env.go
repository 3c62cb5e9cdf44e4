// Package env holds what all parts of a node share: the configuration, the clocks, the logger and the lifecycle.
package env

import (
	"log/slog"
	"time"

	"limitd/cluster/internal/clock"
	"limitd/cluster/internal/logstore"
)

// CheckEvery is the interval of the status polls, and of the other periodic checks.
const CheckEvery = time.Second

// Env is what all parts of one node share.
type Env struct {
	Cfg   *Config
	Clock Clock
	Awake *clock.Awake
	Log   *slog.Logger
	Disk  *logstore.Disk
	Life  *Lifecycle
}

// New returns the environment of a node. halt is called once, with the first fatal error.
func New(cfg *Config, halt func(error)) *Env {
	life := &Lifecycle{halt: halt, stopping: make(chan struct{}), halted: make(chan struct{}), ended: make(chan struct{})}
	return &Env{
		Cfg: cfg, Clock: cfg.Clock, Log: cfg.Logger, Life: life,
		Awake: clock.NewAwake(cfg.Clock, cfg.Heartbeat), Disk: logstore.NewDisk(cfg.Clock, life.Fatal),
	}
}

// Self returns this node's entry in Config.Members.
func (e *Env) Self() Member {
	m, _ := FindMember(e.Cfg.Members, e.Cfg.ID)
	return m
}
