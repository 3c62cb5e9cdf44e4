package main

import (
	"context"
	"strconv"

	"github.com/redis/go-redis/v9"
)

const (
	withRoom = "1000000 1000 3600 1"
	usedUp   = "0 1 86400 1"
)

const workloadKeys = 100_000

// roomyKey is one that has room: not one of those that prepare uses up.
func roomyKey(i int) string { return keyName(1_000_000 + i) }

func appendCall(b []byte, args ...string) []byte {
	b = append(strconv.AppendInt(append(b, '*'), int64(len(args)), 10), "\r\n"...)
	for _, arg := range args {
		b = bulk(b, arg)
	}
	return b
}

// repeat sends n commands in pipelines.
func repeat(ctx context.Context, c *redis.Client, n int, command func(i int) string) error {
	pipe := c.Pipeline()
	for i := range n {
		if pipe.Do(ctx, anys(words(command(i)))...); pipe.Len() == 1000 || i == n-1 {
			if _, err := pipe.Exec(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}
