package failover

import (
	"encoding/xml"
	"math"
	"strings"
	"testing"
)

func TestPause(t *testing.T) {
	for name, c := range map[string]struct {
		calls run
		want  float64
	}{
		"a slow call among quick ones": {run{{0, 3000, "", 1}, {10, 20, "", 1}}, 3},
		"quick errors":                 {run{{0, 1, "DOWN", 0}, {1000, 1001, "DOWN", 0}, {1990, 2000, "", 1}}, 2},
		"a slow error":                 {run{{0, 5000, "DOWN", 0}, {10, 20, "", 1}}, 5},
		"no recovery":                  {run{{0, 1, "", 1}, {10, 11, "DOWN", 0}}, math.Inf(1)},
	} {
		if got := c.calls.pause(); got != c.want {
			t.Errorf("%s: %v s, want %v", name, got, c.want)
		}
	}
}

func TestReport(t *testing.T) {
	var r report
	r.add("Kill", "A", run{{0, 500, "DOWN", 1}, {0, 500, "", 0}, {0, 500, "", 0}, {0, 500, "", 3}})
	r.add("Kill", "A", run{{0, 9000, "", 0}, {0, 1, "", 2}})
	r.add("Kill", "A", run{{0, 100, "", 1}, {0, 1, "", 2}})
	const row = "| A | 0.500 (0.100 to 9.000) | 0 (0 to 1) | 1 (0 to 2) | 1 |"
	if got := r.tables(); !strings.Contains(got, row) {
		t.Errorf("want %s in:\n%s", row, got)
	}
	chart := r.chart()
	if err := xml.Unmarshal([]byte(chart), new(struct{})); err != nil {
		t.Error(err)
	}
	for _, want := range []string{">0.500 s, 1 charged twice, 2 forgotten, 1 failed<", "v-3.0' stroke='" + legend[forgotten].colour} {
		if !strings.Contains(chart, want) {
			t.Errorf("want %s in:\n%s", want, chart)
		}
	}
}
