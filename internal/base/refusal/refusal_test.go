package refusal

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestEachKindIsLoggedOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		l := NewLog(slog.New(slog.NewTextHandler(&out, nil)))
		for range 3 {
			l.Note("ERR syntax error", "a")
			l.Note("ERR more than resp.max_args = 8\nforged "+strings.Repeat("x", 5000), "a")
			l.Note("ERR script exceeded its budget", "b")
			time.Sleep(Interval / 2)
		}
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		want := []string{"from=a total=1 raise=resp.max_args", "from=b total=1", "from=a total=3 raise=resp.max_args", "from=b total=3"}
		if len(lines) != len(want) {
			t.Fatal(out.String())
		}
		for i, line := range lines {
			if !strings.HasSuffix(line, want[i]) || len(line) > 2*maxText {
				t.Errorf("%s\nshould be short and end with %s", line, want[i])
			}
		}
	})
}
