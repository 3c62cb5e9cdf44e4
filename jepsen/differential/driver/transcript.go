package driver

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
)

// transcript writes steps. A step is a line that says what is done, a line for each thing that came
// of it, and an empty line.
type transcript struct {
	w     io.Writer
	mu    sync.Mutex
	lines []outcome
}

type outcome struct{ kind, text string }

// begin writes the first line at once, so that a crash leaves the call that caused it.
func (t *transcript) begin(action string) { fmt.Fprintln(t.w, action) }

// add notes an outcome. Any goroutine may call it.
func (t *transcript) add(kind, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lines = append(t.lines, outcome{kind, fmt.Sprintf(format, args...)})
}

// Write takes a line of the log.
func (t *transcript) Write(line []byte) (int, error) {
	t.add("log", "%s", line[:len(line)-1])
	return len(line), nil
}

// end groups the outcomes by kind, because different goroutines report different kinds in any order.
func (t *transcript) end() {
	t.mu.Lock()
	defer t.mu.Unlock()
	slices.SortStableFunc(t.lines, func(a, b outcome) int { return strings.Compare(a.kind, b.kind) })
	var text []byte
	for _, line := range t.lines {
		text = fmt.Appendln(text, line.kind, line.text)
	}
	t.w.Write(append(text, '\n'))
	t.lines = t.lines[:0]
}
