// Command suites schedules the test suites of .ci/suites, which calls it, and judges their output.
//
// A suite fails if its command fails, if a check stays inconclusive, or if it skips a test that
// .ci/waivers does not name. With -keep, each attempt's result and log stay in DIR/COMMIT/SEED, and a
// suite that has passed there does not run again. Nor does one that has printed a line that begins with
// "FINAL: ", as after a wrong count. That suite stays failed on the commit, with any seed.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

func main() {
	if err := run(os.Stdout, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "suites:", err)
		os.Exit(1)
	}
}

func run(w io.Writer, args []string) error {
	flags := flag.NewFlagSet("suites", flag.ExitOnError)
	alone := flags.String("alone", "", "the `suites` that run one at a time")
	background := flags.String("background", "", "the `suites` that run beside those, at the lowest priority")
	paired := flags.String("paired", "", "the `suites` that then run two at a time")
	seed := flags.String("seed", "1", "the value of SEED")
	keep := flags.String("keep", "", "the `directory` that keeps results")
	flags.Parse(args)

	waivers, err := readWaivers(waiversFile)
	if err != nil {
		return err
	}
	results, err := openStore(*keep, *seed)
	if err != nil {
		return err
	}
	defer results.close()

	began := time.Now()
	r := &runner{out: w, results: results, waivers: waivers}
	r.runAll(strings.Fields(*alone), strings.Fields(*background), strings.Fields(*paired))
	if r.err != nil {
		return r.err
	}
	return summarize(w, results, strings.Fields(*alone+" "+*background+" "+*paired), time.Since(began))
}
