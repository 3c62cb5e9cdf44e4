package framework

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/internal/base/osutil"
	"limitd/internal/testutil/testenv"
)

// ThrottleReply is the reply of CL.THROTTLE: limited, limit, remaining, retry_after and reset_after.
type ThrottleReply [5]int64

// Client is a go-redis client with helpers for limitd's commands.
type Client struct {
	T testing.TB
	*redis.Client
}

// Dial returns a client that never resends a command. It connects on first use, reconnects when
// necessary, and is closed when the test ends.
func Dial(t testing.TB, address string) Client {
	r := redis.NewClient(&redis.Options{
		Addr: address, MaxRetries: -1, DialerRetries: 1, DisableIdentity: true, Protocol: 2,
		DialTimeout: 2 * time.Second, ReadTimeout: 10 * time.Second,
		PoolSize: 10_000, // one is in use; after this many failed dials the pool would wait a second before the next
	})
	t.Cleanup(func() { r.Close() })
	return Client{t, r}
}

// Throttle calls CL.THROTTLE once.
func (c Client) Throttle(key string, burst, count, period, quantity int64) (ThrottleReply, error) {
	v, err := c.Do(context.Background(), "CL.THROTTLE", key, burst, count, period, quantity).Int64Slice()
	if err != nil {
		return ThrottleReply{}, err
	}
	if len(v) != len(ThrottleReply{}) {
		return ThrottleReply{}, fmt.Errorf("CL.THROTTLE answered %v", v)
	}
	return ThrottleReply(v), nil
}

// MustThrottle calls CL.THROTTLE, and retries after errors that guarantee that nothing was charged.
// Any other error ends the test.
func (c Client) MustThrottle(key string, burst, count, period, quantity int64) ThrottleReply {
	c.T.Helper()
	var r ThrottleReply
	Eventually(c.T, 20*time.Second, "an answer to CL.THROTTLE", func() bool {
		began := time.Now()
		var err error
		r, err = c.Throttle(key, burst, count, period, quantity)
		if ErrorCode(err) == "INDOUBT" {
			FailUnlessStalled(c.T, began, "the test cannot go on, because CL.THROTTLE %s is in doubt: %v", key, err)
			c.T.SkipNow()
		}
		if err != nil && !NotCharged(err) {
			c.T.Fatalf("CL.THROTTLE %s: %v", key, err)
		}
		return err == nil
	})
	return r
}

// InfoFields returns the fields of INFO, or an empty map if the node does not answer.
func (c Client) InfoFields() map[string]string {
	text, _ := c.Do(context.Background(), "INFO").Text()
	return osutil.Fields(text)
}

// hashes is RL.HASH as index to hash, and the newest index.
func (c Client) hashes() (map[int64]string, int64) {
	v, err := c.Do(context.Background(), "RL.HASH").Slice()
	points, newest := map[int64]string{}, int64(0)
	if err != nil {
		return points, 0
	}
	for _, p := range v {
		pair := p.([]any)
		newest = pair[0].(int64)
		points[newest] = pair[1].(string)
	}
	return points, newest
}

// ErrorCode returns the first word of an error reply. It returns "" for any other error, such as a
// broken connection.
func ErrorCode(err error) string {
	var answered redis.Error
	if !errors.As(err, &answered) {
		return ""
	}
	word, _, _ := strings.Cut(answered.Error(), " ")
	return word
}

// NotCharged reports whether err guarantees that the call had no effect.
func NotCharged(err error) bool {
	switch ErrorCode(err) {
	case "TRYAGAIN", "CLUSTERDOWN", "LOADING", "OOM", "BUSY":
		return true
	}
	return false
}

// RedisCLI sends a command with redis-cli and returns the output.
func RedisCLI(t testing.TB, port string, args ...string) string {
	t.Helper()
	out, err := exec.Command(testenv.Program(t, "redis-cli"), append([]string{"-p", port}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("redis-cli %v: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// RedisPy sends a command with redis-py and returns the reply as Python prints it.
func RedisPy(t testing.TB, port string, args ...string) string {
	t.Helper()
	script := "import redis, sys; print(redis.Redis(port=int(sys.argv[1])).execute_command(*sys.argv[2:]))"
	out, err := exec.Command(NeedPython(t), append([]string{"-c", script, port}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("python3-redis %v: %v\n%s", args, err, out)
	}
	return strings.TrimSpace(string(out))
}

// PortOf returns the port of an address.
func PortOf(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }

// InfoInt returns an integer from the result of [Client.InfoFields].
func InfoInt(t testing.TB, info map[string]string, name string) int64 {
	t.Helper()
	v, err := strconv.ParseInt(info[name], 10, 64)
	if err != nil {
		t.Fatalf("INFO's %s is %q", name, info[name])
	}
	return v
}

// WantReply sends a command once, and checks that its reply prints as want. An empty want accepts any
// reply except an error.
func WantReply(t *testing.T, r redis.UniversalClient, want string, args ...any) {
	t.Helper()
	if got, err := r.Do(t.Context(), args...).Result(); err != nil || want != "" && fmt.Sprint(got) != want {
		t.Fatalf("%.80q: %.200s, %v; want %s", fmt.Sprint(args...), fmt.Sprint(got), err, want)
	}
}

// Expect retries a command until it is decided, so the command must be safe to repeat. The printed
// reply or error must start with want, in which * stands for any text.
func (c Client) Expect(want, command string, more ...any) {
	c.T.Helper()
	var args []any
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	var got string
	Eventually(c.T, time.Minute, "an answer to "+command, func() bool {
		reply, err := c.Do(c.T.Context(), append(args, more...)...).Result()
		if got = fmt.Sprint(reply); err != nil {
			got = err.Error()
		}
		return err == nil || ErrorCode(err) == "ERR" || ErrorCode(err) == want
	})
	if got != want && !regexp.MustCompile("^"+strings.ReplaceAll(regexp.QuoteMeta(want), `\*`, ".*")).MatchString(got) {
		c.T.Fatalf("%s: got %.200s, want %.200s", command, got, want)
	}
}

// Ints returns a command's reply as integers. It retries after errors that guarantee that nothing was
// charged.
func (c Client) Ints(args ...any) (reply []int64) {
	c.T.Helper()
	Eventually(c.T, 20*time.Second, fmt.Sprint("an answer to ", args), func() bool {
		var err error
		if reply, err = c.Do(c.T.Context(), args...).Int64Slice(); err != nil && !NotCharged(err) {
			c.T.Fatalf("%v: %v", args, err)
		}
		return err == nil
	})
	return reply
}

// Backup saves a snapshot on the node and returns its path.
func (c Client) Backup() string {
	c.T.Helper()
	path, err := c.Do(c.T.Context(), "RL.SNAPSHOT", "SAVE").Text()
	if err != nil {
		c.T.Fatal(err)
	}
	return path
}

// AwaitReady waits until the node at address can decide calls.
func AwaitReady(t *testing.T, address string) {
	t.Helper()
	r := Dial(t, address)
	Eventually(t, 10*time.Second, address+" answers", func() bool {
		_, err := r.Throttle("limitd:ready", 0, 1, 1, 0)
		return err == nil
	})
}
