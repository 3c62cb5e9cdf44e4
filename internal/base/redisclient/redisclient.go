// Package redisclient hides the client of go-redis from the compiler.
//
// A package that can reach the type redis.Client, even through a private field of another package,
// compiles about 3,000 wrappers of its methods, which takes seconds. The same holds for redis.Options,
// redis.Pipeliner and redis.ScanCmd. So they appear only in the body of [New]. The library's errors,
// hooks and other commands cost nothing, and packages use them directly.
package redisclient

import (
	"context"
	"net"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// Options are the fields of [redis.Options] that limitd sets, with the same meanings and defaults.
type Options struct {
	Addr               string
	Dialer             func(ctx context.Context, network, addr string) (net.Conn, error)
	OnConnect          func()
	Username, Password string
	DB                 int

	MaxRetries                             int
	DialTimeout, ReadTimeout, WriteTimeout time.Duration
	ContextTimeoutEnabled                  bool
	PoolSize, PipelinePoolSize             int
}

// Commands are the methods of go-redis that limitd calls on a client or a pipeline.
type Commands interface {
	Do(ctx context.Context, args ...any) *redis.Cmd
	Process(ctx context.Context, cmd redis.Cmder) error

	ClusterSlots(ctx context.Context) *redis.ClusterSlotsCmd
	Exists(ctx context.Context, keys ...string) *redis.IntCmd
	HGetAll(ctx context.Context, key string) *redis.MapStringStringCmd
	Info(ctx context.Context, sections ...string) *redis.StringCmd
	InfoMap(ctx context.Context, sections ...string) *redis.InfoCmd
	MGet(ctx context.Context, keys ...string) *redis.SliceCmd
	Ping(ctx context.Context) *redis.StatusCmd
	PTTL(ctx context.Context, key string) *redis.DurationCmd
	PubSubNumSub(ctx context.Context, channels ...string) *redis.MapStringIntCmd
	ScriptExists(ctx context.Context, hashes ...string) *redis.BoolSliceCmd
	Set(ctx context.Context, key string, value any, ttl time.Duration) *redis.StatusCmd
	Time(ctx context.Context) *redis.TimeCmd
	ZRange(ctx context.Context, key string, start, stop int64) *redis.StringSliceCmd
}

// Pipeline queues commands until Exec.
type Pipeline interface {
	Commands
	BatchProcess(ctx context.Context, cmds ...redis.Cmder) error
	Exec(ctx context.Context) ([]redis.Cmder, error)
}

// Client is a pool of connections to one server.
type Client struct {
	Commands
	Addr     string
	Pipeline func() Pipeline
	Scan     func(ctx context.Context, cursor uint64, match string, count int64) (keys []string, next uint64, err error)
	AddHook  func(redis.Hook)
	Close    func() error
}

// New returns a client that speaks RESP2, sends no library name, and does not repeat a failed dial.
// If it were inlined, its callers would see the hidden types.
//
//go:noinline
func New(o Options) *Client {
	options := &redis.Options{
		Addr:                  o.Addr,
		Dialer:                o.Dialer,
		Username:              o.Username,
		Password:              o.Password,
		DB:                    o.DB,
		MaxRetries:            o.MaxRetries,
		DialTimeout:           o.DialTimeout,
		ReadTimeout:           o.ReadTimeout,
		WriteTimeout:          o.WriteTimeout,
		ContextTimeoutEnabled: o.ContextTimeoutEnabled,
		PoolSize:              o.PoolSize,
		PipelinePoolSize:      o.PipelinePoolSize,
		Protocol:              2,
		DisableIdentity:       true,
		DialerRetries:         1,
		// Otherwise the library looks the name up again, for up to 2 s.
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	}
	if o.OnConnect != nil {
		options.OnConnect = func(context.Context, *redis.Conn) error {
			o.OnConnect()
			return nil
		}
	}
	r := redis.NewClient(options)
	return &Client{
		Commands: r,
		Addr:     o.Addr,
		Pipeline: func() Pipeline { return r.Pipeline() },
		Scan: func(ctx context.Context, cursor uint64, match string, count int64) ([]string, uint64, error) {
			return r.Scan(ctx, cursor, match, count).Result()
		},
		AddHook: r.AddHook,
		Close:   r.Close,
	}
}
