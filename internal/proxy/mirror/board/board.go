// Package board is what the mirroring proxies and limitd mirror share through Redis: the switch, the
// operator's requests, and each proxy's report. FORMAT.md describes the keys.
package board

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/base/redisclient"
	"limitd/internal/base/switches"
)

const (
	switchKey  = "limitd:mirror:switch"
	pauseKey   = "limitd:mirror:pause"
	reloadKey  = "limitd:mirror:reload"
	probeKey   = "limitd:mirror:probe"
	proxiesKey = "limitd:mirror:proxies"

	// Gone is how long a proxy may be silent before it no longer counts. It has emptied its queue by then.
	Gone = 10 * time.Second
	// ReloadFor is how long a request to reload scripts stays in force.
	ReloadFor = time.Hour
)

// Board reads and writes the keys.
type Board struct{ Redis *redisclient.Client }

// New returns the board in a Redis.
func New(r *redisclient.Client) Board { return Board{r} }

// ErrUnsupported marks a Redis that cannot be mirrored.
var ErrUnsupported = errors.New("the mirror needs the primary endpoint of a Redis without cluster mode or Sentinel")

// ErrScheme marks a URL that is wrong about TLS.
var ErrScheme = errors.New("the URL has the wrong scheme")

// Check returns ErrUnsupported if the server is limitd, or if the keys could be on another server, now or after a failover.
func (b Board) Check(ctx context.Context) error {
	if err := b.Redis.Ping(ctx).Err(); err != nil {
		return err
	}
	info := b.Redis.InfoMap(ctx, "server")
	own, _ := b.Known(ctx, []string{"rl.take"})
	if info.Item("Server", "limitd_version") != "" || len(own) > 0 {
		return fmt.Errorf("it is limitd, whose address belongs in --addr; %w", ErrUnsupported)
	}
	mode := cmp.Or(info.Item("Server", "redis_mode"), info.Item("Server", "server_mode"))
	hello, _ := b.Redis.Do(ctx, "HELLO", 2).Slice() // for a user who may not run INFO
	for _, refused := range []string{"cluster", "sentinel"} {
		if mode == refused || slices.Contains(hello, any(refused)) {
			return fmt.Errorf("it runs in %s mode; %w", refused, ErrUnsupported)
		}
	}
	const sentinels = "__sentinel__:hello"
	if b.Redis.PubSubNumSub(ctx, sentinels).Val()[sentinels] > 0 {
		return fmt.Errorf("a Sentinel monitors it; %w", ErrUnsupported)
	}
	return nil
}

// Known returns those of some commands that the server has.
func (b Board) Known(ctx context.Context, commands []string) (known []string, err error) {
	args := []any{"COMMAND", "INFO"}
	for _, name := range commands {
		args = append(args, name)
	}
	entries, err := b.Redis.Do(ctx, args...).Slice()
	for i, name := range commands {
		if i < len(entries) && entries[i] != nil {
			known = append(known, name)
		}
	}
	return known, err
}

// Position is Redis's copy of the switch.
type Position struct {
	switches.Switch
	ID string `json:"id"` // under which limitd has its copy

	Proxies    int  `json:"proxies,omitempty"`    // that were mirroring at the switch
	Incomplete bool `json:"incomplete,omitempty"` // Redis has missed calls or lost keys since
	Trusted    bool `json:"trusted,omitempty"`    // limitd has never answered, or the operator has accepted Redis's counts since
}

// Orders are what the proxies obey.
type Orders struct {
	Position
	Now       time.Time // by Redis's clock
	Pause     int64     // the number of the switch for which they hold commands, or 0
	PauseLeft time.Duration
	Reload    string // names the request to reload scripts, or ""
}

// Orders reads the orders.
func (b Board) Orders(ctx context.Context) (o Orders, err error) {
	// The pause ends after the switch is set, so it is read first. Otherwise both could be missed.
	pipe := b.Redis.Pipeline()
	now := pipe.Time(ctx)
	requests := pipe.MGet(ctx, pauseKey, reloadKey)
	left := pipe.PTTL(ctx, pauseKey)
	positions := pipe.ZRange(ctx, switchKey, 0, -1)
	if _, err := pipe.Exec(ctx); err != nil {
		return o, err
	}
	o.Now = now.Val()
	o.Pause, _ = strconv.ParseInt(fmt.Sprint(requests.Val()[0]), 10, 64)
	o.PauseLeft = min(left.Val(), switches.Pause)
	o.Reload, _ = requests.Val()[1].(string)
	for _, text := range positions.Val() {
		var p Position
		if err := json.Unmarshal([]byte(text), &p); err != nil {
			return o, fmt.Errorf("the key %s is invalid: %w", switchKey, err)
		}
		if p.Switch == o.Switch {
			p.Proxies = max(p.Proxies, o.Proxies)
			p.Incomplete = p.Incomplete || o.Incomplete
			p.Trusted = p.Trusted || o.Trusted
		}
		if switches.Later(o.Switch, p.Switch) == p.Switch {
			o.Position = p
		}
	}
	return o, nil
}

// Set stores a position. It has no effect if Redis has a later one, so it may be repeated.
func (b Board) Set(ctx context.Context, p Position) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	pipe := b.Redis.Pipeline()
	pipe.Do(ctx, "ZADD", switchKey, p.Number, text)
	pipe.Do(ctx, "ZREMRANGEBYSCORE", switchKey, "-inf", fmt.Sprint("(", p.Number))
	_, err = pipe.Exec(ctx)
	return err
}

// Pause asks the proxies to hold commands until the switch has that number.
func (b Board) Pause(ctx context.Context, number int64) error {
	return b.Redis.Set(ctx, pauseKey, number, switches.Pause).Err()
}

// Reload asks the proxies to have their clients send unknown scripts.
func (b Board) Reload(ctx context.Context) error {
	return b.Redis.Set(ctx, reloadKey, time.Now().UnixNano(), ReloadFor).Err()
}

// CheckWritable returns an error if Redis would refuse the proxies' reports, because it is full or a replica.
func (b Board) CheckWritable(ctx context.Context) error {
	err := b.Redis.Set(ctx, probeKey, "", time.Millisecond).Err()
	if redis.HasErrorPrefix(err, "NOPERM") { // the proxies may have another user
		return nil
	}
	return err
}

// Publish stores a proxy's report.
func (b Board) Publish(ctx context.Context, p Proxy) error {
	text, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return b.Redis.Do(ctx, "HSET", proxiesKey, p.Name, text).Err()
}

// Remove removes a proxy's report.
func (b Board) Remove(ctx context.Context, name string) error {
	return b.Redis.Do(ctx, "HDEL", proxiesKey, name).Err()
}

// ErrReport is the error of a report that cannot be read.
var ErrReport = errors.New("a proxy's report is invalid")

// Proxies returns the reports of the running proxies, by name.
func (b Board) Proxies(ctx context.Context) ([]Proxy, error) { return b.Reports(ctx, Gone) }

// Reports returns the reports that are younger than maxAge, by name. It removes those that are an hour old.
func (b Board) Reports(ctx context.Context, maxAge time.Duration) ([]Proxy, error) {
	pipe := b.Redis.Pipeline()
	now, reports := pipe.Time(ctx), pipe.HGetAll(ctx, proxiesKey)
	if _, err := pipe.Exec(ctx); err != nil {
		return nil, err
	}
	all := []Proxy{}
	for name, text := range reports.Val() {
		var p Proxy
		if err := json.Unmarshal([]byte(text), &p); err != nil {
			return nil, fmt.Errorf("%w; delete the field %.80q of the key %s: %w", ErrReport, name, proxiesKey, err)
		}
		switch age := now.Val().Sub(p.Seen); {
		case age < maxAge:
			all = append(all, p)
		case age > time.Hour:
			_ = b.Remove(ctx, name) // the next reader tries again
		}
	}
	slices.SortFunc(all, func(a, b Proxy) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}
