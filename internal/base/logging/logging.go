// Package logging creates a node's logger.
package logging

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"
)

// New returns a logger in the format "text" or "json".
func New(w io.Writer, format string, level slog.Leveler) *slog.Logger {
	if format == "json" {
		return slog.New(slog.NewJSONHandler(w, &slog.HandlerOptions{Level: level, ReplaceAttr: readable}))
	}
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: level}))
}

// readable keeps durations, Raft states and similar values from becoming bare numbers
// or empty objects in JSON.
func readable(_ []string, a slog.Attr) slog.Attr {
	if v, ok := a.Value.Any().(fmt.Stringer); ok && a.Value.Kind() != slog.KindTime {
		return slog.String(a.Key, fmt.Sprint(v))
	}
	return a
}

// Always logs at level INFO, even if the logger's level is higher.
func Always(log *slog.Logger, msg string, args ...any) {
	r := slog.NewRecord(time.Now(), slog.LevelInfo, msg, 0)
	r.Add(args...)
	log.Handler().Handle(context.Background(), r)
}
