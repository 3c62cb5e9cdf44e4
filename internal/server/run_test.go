package server

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"
)

func TestOnlyASecondSignalInterruptsARemovedNode(t *testing.T) {
	for count, want := range map[int]string{1: "was removed", 2: "interrupted by a signal"} {
		s := newServer(slog.New(slog.DiscardHandler))
		s.removed <- removal{reason: errors.New("was removed")}
		signals := make(chan os.Signal)
		err := s.await(t.Context(), signals, func() error {
			for range count {
				signals <- syscall.SIGTERM
			}
			return nil
		})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("after %d signals: %v", count, err)
		}
	}
}
