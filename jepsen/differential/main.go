// Command differential checks that a refactoring changes no behaviour:
//
//	go run ./jepsen/differential -against main
//
// It builds package driver in a copy of the working tree and in an export of the commit, plays the
// same seeded calls in both, and compares their transcripts: every reply, log entry, forwarded
// frame, trace and log line. At the first difference it prints the seed, the calls that led to it
// and both outcomes, and exits with code 1. Entries are compared byte for byte, so the same writes
// in another order are a difference too.
//
// The working tree's driver runs on both sides, so it may use only names that both trees export.
// It plays the feature levels that both have.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const driverDir = "jepsen/differential/driver"

var (
	against = flag.String("against", "HEAD", "the `commit` to compare the working tree with")
	calls   = flag.Int("calls", 500_000, "play whole seeds until there were this many calls")
	seed    = flag.Uint64("seed", 1, "the first seed")
	history = flag.Int("history", 15, "how many calls to show before a difference")
	cover   = flag.String("coverprofile", "", "write the working tree's coverage of limiter and the service to this `file`")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	dir, err := os.MkdirTemp("", "limitd-differential")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	oldTree, newTree := filepath.Join(dir, "old"), filepath.Join(dir, "new")
	if err := export(ctx, *against, oldTree, newTree); err != nil {
		return err
	}

	var buildFlags, runFlags []string
	if *cover != "" {
		profile, err := filepath.Abs(*cover)
		if err != nil {
			return err
		}
		buildFlags = []string{"-coverpkg=./limiter/...,./internal/service"}
		runFlags = []string{"-test.coverprofile=" + profile}
	}
	if err := errors.Join(build(ctx, oldTree), build(ctx, newTree, buildFlags...)); err != nil {
		return err
	}

	level, err := commonLevel(ctx, oldTree, newTree)
	if err != nil {
		return err
	}

	began, atLevel := time.Now(), fmt.Sprint("-level=", level)
	before, after := play(ctx, oldTree, newTree, atLevel), play(ctx, newTree, newTree, append(runFlags, atLevel)...)
	defer before.Close()
	defer after.Close()
	n, err := compare(before, after, *history)
	if err == nil {
		fmt.Printf("no difference from %s in %d calls up to feature level %d (%s)\n", *against, n, level, time.Since(began).Round(time.Second))
	}
	return err
}

// exportScript copies a commit ($1) to $2 and the working tree to $3, and puts the working tree's
// driver ($4) into both. It then gives a fixed seed to the random numbers that are stored or
// sent: the names of receipts and regional reports, and those of SPOP and math.random.
const exportScript = `
cd "$(git rev-parse --show-toplevel)"
mkdir "$2" "$3"
git archive "$1" | tar -x -C "$2"
git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$3"
rm -rf "$2/$4"
mkdir -p "$2/$4"
cp -r "$4/." "$2/$4"
random='rand\.(Uint64|IntN)\('
grep -rlZE --include='*.go' "$random" {"$2","$3"}/{limiter,internal/store} |
	xargs -0 sed -Ei "s/$random/rand.New(rand.NewPCG(1, 2)).\1(/"
`

func export(ctx context.Context, commit, oldTree, newTree string) error {
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", exportScript, "export", commit, oldTree, newTree, driverDir)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("export %s and the working tree: %w\n%s", commit, err, out)
	}
	return nil
}

// build compiles the driver. It is a test binary, because only a test can have virtual time.
func build(ctx context.Context, tree string, flags ...string) error {
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-trimpath", "-vet=off", "-o", "driver.test")
	cmd.Args = append(append(cmd.Args, flags...), "./"+driverDir)
	cmd.Dir = tree
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build the driver in the %s tree: %w\n%s", filepath.Base(tree), err, out)
	}
	return nil
}

// commonLevel returns the highest feature level that the drivers of all trees have.
func commonLevel(ctx context.Context, trees ...string) (int, error) {
	levels := make([]int, len(trees))
	for i, tree := range trees {
		out, err := exec.CommandContext(ctx, filepath.Join(tree, "driver.test"), "-test.run=^TestTranscript$", "-show-level").Output()
		if err == nil {
			_, err = fmt.Sscan(string(out), &levels[i])
		}
		if err != nil {
			return 0, fmt.Errorf("ask the %s tree for its feature level: %w", filepath.Base(tree), err)
		}
	}
	return slices.Min(levels), nil
}

// play starts the driver of a tree on the scripts of inputTree, and returns its transcript.
// If the driver fails, reading ends with that error.
func play(ctx context.Context, tree, inputTree string, flags ...string) io.ReadCloser {
	cmd := exec.CommandContext(ctx, filepath.Join(tree, "driver.test"), "-test.run=^TestTranscript$",
		fmt.Sprint("-seed=", *seed), fmt.Sprint("-calls=", *calls), "-print")
	cmd.Args = append(cmd.Args, flags...)
	cmd.Dir = filepath.Join(inputTree, driverDir)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400", "GOMEMLIMIT=500MiB")
	r, w := io.Pipe()
	cmd.Stdout = w
	cmd.Stderr = os.Stderr
	go func() { w.CloseWithError(cmd.Run()) }()
	return r
}

// A transcript is a sequence of steps, each ended by an empty line. The first line of a step says
// what was done, and the others what came of it. The last step is endOfTranscript and the number of calls.
const endOfTranscript = "end "

// compare returns the number of calls in two equal transcripts, or their first difference.
func compare(before, after io.Reader, history int) (calls int, _ error) {
	oldSteps, newSteps := bufio.NewReader(before), bufio.NewReader(after)
	var header string
	var recent []string
	for {
		was, oldErr := readStep(oldSteps)
		is, newErr := readStep(newSteps)
		if was != is || oldErr != nil || newErr != nil {
			return 0, fmt.Errorf("difference in %s\nafter:\n%s\n\nold: %s\nnew: %s", header, strings.Join(recent, "\n"),
				describe(was, is, oldErr), describe(is, was, newErr))
		}
		if _, err := fmt.Sscanf(was, endOfTranscript+"%d", &calls); err == nil {
			_, oldErr = io.Copy(io.Discard, oldSteps)
			_, newErr = io.Copy(io.Discard, newSteps)
			return calls, errors.Join(oldErr, newErr)
		}
		action, _, _ := strings.Cut(was, "\n")
		if strings.HasPrefix(action, "seed ") {
			header, recent = action, nil
			continue
		}
		recent = append(recent, action)
		recent = recent[max(0, len(recent)-history):]
	}
}

func readStep(r *bufio.Reader) (string, error) {
	var step strings.Builder
	for {
		line, err := r.ReadString('\n')
		if line == "\n" {
			return step.String(), nil
		}
		step.WriteString(line)
		if err != nil {
			return step.String(), err
		}
	}
}

// describe marks the lines of a step that the other side lacks, and shortens the rest.
func describe(step, other string, err error) string {
	var b strings.Builder
	for line := range strings.Lines(step) {
		switch {
		case b.Len() == 0:
			b.WriteString(line)
		case strings.Contains(other, "\n"+line):
			fmt.Fprintf(&b, "  %.200s\n", strings.TrimSpace(line))
		default:
			b.WriteString("! " + line)
		}
	}
	if err != nil {
		fmt.Fprintf(&b, "! the driver stopped: %v\n", err)
	}
	return b.String()
}
