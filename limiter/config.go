package limiter

import (
	"log/slog"
	"time"

	"limitd/limiter/internal/engine"
	"limitd/limiter/internal/forward"
	"limitd/limiter/internal/rounds"
	"limitd/trace"
)

// Config of a limiter.
type Config struct {
	Node             string          // this node's ID, shown in replies to TRACE
	RequestTimeout   time.Duration   // bound on the time of one Do; 1 s
	LeaderWait       time.Duration   // how long a call waits for a leader; 200 ms
	RoundTime        time.Duration   // a round begins no call after this long; 0: no bound, and calls are taken in order of arrival
	MaxAsyncLag      time.Duration   // no call is answered early while a write has been uncommitted for this long; 100 ms
	AsyncFlush       time.Duration   // how long a round with only early answers stays open; 10 ms
	MaxReportAge     time.Duration   // a non-voter admits nothing while a report has been unconfirmed for this long; 1 s
	MaxQueue         int             // requests that may wait for a round; 65536
	MaxQueueBytes    int64           // and their bytes; 64 MiB
	MaxMemory        int64           // bytes of table in use above which it may not grow, see MemoryReserve; 0: no bound
	MaxLogEntries    int             // of one sliding log; 100000
	MaxIDs           int             // charges that are remembered by an ID, for each owner; 1000000
	MaxRecordsPerKey int             // limits of one key; 1024; 0: no bound
	MaxKey           int             // bytes of a key that a script uses; 0: no bound
	NoScripts        bool            // refuse to run scripts
	IDTTL            time.Duration   // how long an ID is remembered, in cluster time; 60 s
	DiskLow          func() bool     // free disk is below the floor: charges are refused; may be nil
	OwnDiskLow       func() bool     // the disk that is low is this node's; may be nil
	Voters           func() int      // for on_error = "local"; nil: 1
	Trace            func(trace.Row) // is told of each decision; nil: nobody is
	Log              *slog.Logger    // is told when early answers may have been lost, and of unsupported commands; may be nil
	Loading          func() bool     // this node is still loading its state: nothing is decided or routed; may be nil
}

// ServerRoundTime is the Config.RoundTime of a limitd node.
const ServerRoundTime = 5 * time.Millisecond

// DefaultConfig returns the values to start from.
func DefaultConfig() Config {
	return Config{
		RequestTimeout:   time.Second,
		LeaderWait:       200 * time.Millisecond,
		MaxAsyncLag:      100 * time.Millisecond,
		AsyncFlush:       10 * time.Millisecond,
		MaxReportAge:     time.Second,
		MaxQueue:         65536,
		MaxQueueBytes:    64 << 20,
		MaxLogEntries:    100_000,
		MaxIDs:           1_000_000,
		MaxRecordsPerKey: 1024,
		IDTTL:            time.Minute,
	}
}

func (c *Config) bounds() engine.Config {
	return engine.Config{
		Node: c.Node, MaxMemory: c.MaxMemory, MaxLogEntries: c.MaxLogEntries, MaxIDs: c.MaxIDs, MaxRecordsPerKey: c.MaxRecordsPerKey,
		MaxKey: c.MaxKey, NoScripts: c.NoScripts, IDTTL: c.IDTTL, DiskLow: c.DiskLow, OwnDiskLow: c.OwnDiskLow,
	}
}

func (c *Config) rounds() rounds.Config {
	return rounds.Config{
		RequestTimeout: c.RequestTimeout, RoundTime: c.RoundTime, MaxAsyncLag: c.MaxAsyncLag, AsyncFlush: c.AsyncFlush,
		MaxQueue: c.MaxQueue, MaxQueueBytes: c.MaxQueueBytes, Trace: c.Trace, Log: c.Log,
	}
}

func (c *Config) forwarding() forward.Config {
	return forward.Config{RequestTimeout: c.RequestTimeout, LeaderWait: c.LeaderWait, IDTTL: c.IDTTL}
}
