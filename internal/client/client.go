// Package client sends single commands to a node, without retries.
package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"limitd/internal/osutil"

	"github.com/redis/go-redis/v9"
)

// Timeout suits any command that a node answers within its request_timeout.
const Timeout = 10 * time.Second

// The environment variables that supply missing credentials.
const (
	EnvUser     = "LIMITD_USER"
	EnvPassword = "LIMITD_PASSWORD"
)

// ErrConnect means that no connection was made, so the command was not sent.
var ErrConnect = errors.New("cannot connect")

// defaultAddrs are where `limitd serve` and the first node of `limitd local` listen.
var defaultAddrs = []string{"127.0.0.1:6380", "127.0.0.1:6381"}

// Client is a node's address and the credentials for it.
type Client struct {
	Addr           string // host:port; if empty, the first default address that accepts a connection
	User, Password string
}

// Call sends one command and returns its reply. It never retries, because a repeated
// call could be charged twice.
func (c Client) Call(ctx context.Context, timeout time.Duration, args ...any) (any, error) {
	addr, err := c.pick()
	if err != nil {
		return nil, err
	}
	r := redis.NewClient(&redis.Options{
		Addr:            addr,
		Username:        cmp.Or(c.User, os.Getenv(EnvUser)),
		Password:        cmp.Or(c.Password, os.Getenv(EnvPassword)),
		Protocol:        2,
		DisableIdentity: true,
		MaxRetries:      -1,
		ReadTimeout:     timeout,
		WriteTimeout:    timeout,
	})
	defer r.Close()
	defer context.AfterFunc(ctx, func() { r.Close() })() // reads ignore ctx
	reply, err := r.Do(ctx, args...).Result()
	if err != nil {
		return nil, describe(ctx, addr, err)
	}
	return reply, nil
}

// ErrorReply returns the node's error reply, if that is what caused err.
func ErrorReply(err error) (reply string, ok bool) {
	var e redis.Error
	if !errors.As(err, &e) {
		return "", false
	}
	return e.Error(), true
}

// describe rewords the errors of the network and of the client library.
func describe(ctx context.Context, addr string, err error) error {
	reply, replied := ErrorReply(err)
	var op *net.OpError
	switch {
	case strings.HasPrefix(reply, "NOAUTH"):
		return fmt.Errorf("%s: %w Set %s (and %s for a named user), or pass --password", addr, err, EnvPassword, EnvUser)
	case replied:
		return fmt.Errorf("%s: %w", addr, err)
	case errors.As(err, &op) && op.Op == "dial":
		return fmt.Errorf("%w to %s: %w", ErrConnect, addr, osutil.Cause(err))
	case ctx.Err() == context.Canceled:
		return fmt.Errorf("%s: interrupted", addr)
	case ctx.Err() != nil || errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Errorf("%s: timed out waiting for a reply", addr)
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%s: connection closed before a reply arrived", addr)
	case op != nil:
		return fmt.Errorf("%s: %w", addr, osutil.Cause(err))
	}
	return fmt.Errorf("%s: invalid reply; check that this is the client address of a limitd node", addr)
}

func (c Client) pick() (string, error) {
	if c.Addr != "" {
		return c.Addr, nil
	}
	for _, addr := range defaultAddrs {
		if conn, err := net.DialTimeout("tcp", addr, time.Second); err == nil {
			conn.Close()
			return addr, nil
		}
	}
	return "", fmt.Errorf("%w to %s: start a node with `limitd serve`, or pass --addr", ErrConnect, strings.Join(defaultAddrs, " or "))
}
