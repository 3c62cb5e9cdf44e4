// Command gotest runs go test with its arguments, and ends with a list of the skipped tests,
// inconclusive checks and failed tests. go test itself shows those only among all other output.
package main

import (
	"fmt"
	"os"
	"os/exec"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "go test:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	if err := report(os.Stdout, events, args); err != nil {
		cmd.Process.Kill()
		return err
	}
	return cmd.Wait()
}
