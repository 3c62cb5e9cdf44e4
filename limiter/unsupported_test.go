package limiter

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func TestUnsupportedCommandsHaveBoundedNamesAndAreLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	l := &Limiter{cfg: Config{Log: slog.New(slog.NewTextHandler(&log, nil))}, unsupported: unsupportedCommands{counts: map[string]uint64{"other": 0}}}
	l.noteUnsupported([]byte("a\nb"))
	for i := range 200 {
		l.noteUnsupported(fmt.Append(nil, "x", i%100))
	}
	counts := l.UnsupportedCommands()
	if len(counts) != 33 || counts["x31"] != 2 || counts["other"] != 1+2*68 || strings.Count(log.String(), "\n") != 33 {
		t.Errorf("counts %v, log:\n%s", counts, &log)
	}
}
