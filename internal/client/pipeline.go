package client

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"
)

// Pipeline sends commands on one connection and returns their replies. An error reply is in
// its own command, and fails neither the call nor the other commands.
func (c Client) Pipeline(ctx context.Context, timeout time.Duration, commands [][]any) (replies []*redis.Cmd, err error) {
	err = c.withSession(ctx, func(s *session) error {
		if _, err := s.call(ctx, Timeout, "PING"); err != nil { // reports a failed login
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		defer context.AfterFunc(ctx, func() { s.conn.Close() })() // reads ignore ctx
		pipe := s.redis.Pipeline()
		for _, args := range commands {
			replies = append(replies, pipe.Do(ctx, args...))
		}
		pipe.Exec(ctx)
		for _, reply := range replies {
			if err := reply.Err(); err != nil && !errors.As(err, new(redis.Error)) {
				return describe(ctx, s.host, err)
			}
		}
		return nil
	})
	return replies, err
}

// Database returns the database number of the first address.
func (c Client) Database() (int, error) {
	all, err := c.endpoints()
	if err != nil {
		return 0, err
	}
	return all[0].db, nil
}
