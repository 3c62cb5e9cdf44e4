package check

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"limitd/internal/base/osutil"
)

// alarms mark a crash, a data race or a replica that differs from the others.
var alarms = []string{"panic:", "fatal error:", "DATA RACE", "[signal SIG", "has diverged from the others"}

const (
	maxLogLine = 16 << 20 // bytes; a longer line makes the result unknown
	maxQuote   = 300      // bytes of a line in an example
)

// checkLogs verifies that no line of log/*.log contains an alarm. No fault excuses one: a node that
// cannot go on must stop with an ordinary error. It trusts that the logs are complete.
func checkLogs(e *evidence, r *result) {
	// If the logs cannot be listed, nothing is checked, and so the result is unknown.
	files, _ := osutil.Glob(filepath.Join(e.dir, "log"), "*.log")
	for _, file := range files {
		if err := scanLog(file, r); err != nil {
			r.undecided(Example{Says: err.Error()})
		}
	}
}

func scanLog(file string, r *result) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	node := strings.TrimSuffix(filepath.Base(file), ".log")
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, maxLogLine)
	for number := 1; lines.Scan(); number++ {
		r.Checked++
		line := lines.Text()
		if slices.ContainsFunc(alarms, func(alarm string) bool { return strings.Contains(line, alarm) }) {
			r.violation(Example{
				Says: fmt.Sprintf("%s printed: %s", node, line[:min(len(line), maxQuote)]),
				Node: node,
				Rows: []string{fmt.Sprintf("log/%s.log:%d", node, number)},
			})
		}
	}
	return lines.Err()
}
