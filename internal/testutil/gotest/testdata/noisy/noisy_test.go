package noisy

import (
	"flag"
	"os"
	"strings"
	"testing"

	"limitd/internal/testutil/testenv"
)

var script = flag.String("script", "", "a file with a word for each run, which that run removes")

func TestScript(t *testing.T) {
	text, _ := os.ReadFile(*script)
	word, rest, _ := strings.Cut(string(text), " ")
	os.WriteFile(*script, []byte(rest), 0o600)
	if word == "absent" {
		return
	}
	t.Run("a (case)", func(t *testing.T) {
		if strings.Contains(word, "noisy") {
			testenv.Inconclusive(t, "late")
		}
		if strings.Contains(word, "late") {
			testenv.Late(t, "too slow")
		}
		if strings.Contains(word, "wrong") {
			t.Error("a wrong count")
		}
		if strings.Contains(word, "missing") {
			t.Setenv("LIMITD_TEST_REQUIRE_ALL", "1")
			testenv.Missing(t, "needs a program")
		}
		if strings.Contains(word, "stopped") {
			t.SkipNow()
		}
	})
	if strings.Contains(word, "miscount") {
		t.Error("a wrong count after the subtest")
	}
}
