package framework

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"limitd/internal/testutil/testenv"
)

var maven struct {
	sync.Mutex
	built map[string]bool
}

// JavaProgram builds a Maven project once, and returns the command that runs one of its classes.
func JavaProgram(t *testing.T, dir, class string) []string {
	t.Helper()
	maven.Lock()
	defer maven.Unlock()
	dir, _ = filepath.Abs(dir)
	if !maven.built[dir] {
		// Another suite may be building the same project.
		if out, err := exec.Command("flock", dir+"/pom.xml", testenv.Program(t, "mvn"), "-B", "-q", "-f", dir+"/pom.xml").CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if maven.built == nil {
			maven.built = map[string]bool{}
		}
		maven.built[dir] = true
	}
	return []string{testenv.Program(t, "java"), "-XX:TieredStopAtLevel=1", "-cp", dir + "/target/classes:" + dir + "/target/dependency/*", class}
}

// Driver is a program that runs clients or libraries. e2e/libraries/README.md has its protocol.
type Driver struct {
	Log Output // its stderr

	t     *testing.T
	names []string
	in    io.Writer
	out   *bufio.Scanner
}

// StartDriver starts a driver, which runs for at most 15 minutes.
func StartDriver(t *testing.T, argv ...string) *Driver {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	d, cmd := &Driver{t: t}, exec.CommandContext(ctx, argv[0], argv[1:]...)
	d.in, _ = cmd.StdinPipe()
	out, _ := cmd.StdoutPipe()
	d.out, cmd.Stderr = bufio.NewScanner(out), &d.Log
	t.Cleanup(func() { cancel(); cmd.Wait() })
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	d.names = strings.Fields(d.line())
	return d
}

func (d *Driver) line() string {
	if !d.out.Scan() {
		d.t.Fatalf("the driver of %q ended:\n%s", d.names, d.Log.String())
	}
	return d.out.Text()
}

// Names returns what the driver can run.
func (d *Driver) Names() []string { return d.names }

// Ask runs an operation, and returns the answer.
func (d *Driver) Ask(name, operation, key string) string {
	fmt.Fprintln(d.in, name, operation, key)
	return d.line()
}
