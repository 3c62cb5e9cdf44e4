package main

import (
	"fmt"
	"io"
	"sync"

	"limitd/internal/base/logging"
	"limitd/internal/client"
)

// logWriter is where a command logs until it has ended. A node that stops itself does
// not wait for all of its goroutines, and what they still have to say must not come
// after the last line, which is the one that people and scripts read.
type logWriter struct {
	mu   sync.Mutex
	w    io.Writer
	over bool
	json bool // the last line is JSON too
}

func (l *logWriter) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.over {
		return len(b), nil
	}
	return l.w.Write(b)
}

// Unwrap is for cmdutil.IsTerminal.
func (l *logWriter) Unwrap() io.Writer { return l.w }

// end drops all that is written from now on.
func (l *logWriter) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.over = true
}

// lastLine prints why the command failed. The text may quote a misplaced argument, so
// the credentials of URLs are hidden.
func (l *logWriter) lastLine(text string) {
	text = client.Redact(text)
	if l.json {
		logging.New(l.w, "json", nil).Error("exiting", "error", text)
	} else {
		fmt.Fprintln(l.w, "limitd:", text)
	}
}
