package framework

import (
	"fmt"
	"os"
	"path/filepath"
)

// raceNodes builds limitd with the race detector. It is set when the tests are built with it.
var raceNodes bool

// logRaces has every process write its reports to a file in dir. An exit code would miss those of a node that is killed.
func logRaces(dir string) error {
	return os.Setenv("GORACE", "atexit_sleep_ms=0 log_path="+filepath.Join(dir, "race"))
}

// printRaces prints the reports in dir, and returns how many processes wrote one.
func printRaces(dir string) int {
	files, _ := filepath.Glob(filepath.Join(dir, "race.*"))
	for _, file := range files {
		text, _ := os.ReadFile(file)
		fmt.Fprintf(os.Stderr, "--- FAIL: a process of limitd has a data race\n%s", text)
	}
	return len(files)
}
