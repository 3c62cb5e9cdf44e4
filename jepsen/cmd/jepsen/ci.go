package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"limitd/jepsen/run"
)

// ciVerb makes one run of each of some profiles.
func ciVerb(args []string) (int, error) {
	f := flag.NewFlagSet("ci", flag.ContinueOnError)
	names := f.String("profile", strings.Join(run.CI, ","), "profiles, separated by commas")
	seed := f.Uint64("seed", 1, "of the first profile; the others count on from it")
	store := f.String("log-store", "", "of the nodes: bolt or wal; default: the nodes' default")
	if err := flags(f, args, 0); err != nil {
		return unknown, err
	}
	profiles := strings.Split(*names, ",")
	for _, profile := range profiles {
		if _, err := run.Profile(profile); err != nil {
			return unknown, err
		}
	}
	dir, err := scratch("limitd-jepsen-ci-")
	if err != nil {
		return unknown, err
	}
	binary, err := run.Build(dir, "")
	if err != nil {
		return unknown, err
	}
	passed := 0
	for i, profile := range profiles {
		code, err := ciRun(filepath.Join(dir, profile), binary, profile, *store, *seed+uint64(i))
		if err != nil {
			return unknown, err
		}
		switch code {
		case valid:
			passed++
		case invalid:
			fmt.Printf("FINAL: jepsen %s has a violation\n", profile)
		}
	}
	fmt.Printf("runs: %d passed, %d failed\n", passed, len(profiles)-passed)
	if passed < len(profiles) {
		return invalid, fmt.Errorf("runs that are not valid lie in %s", dir)
	}
	return valid, os.RemoveAll(dir)
}

// ciRun makes one run and prints its log.
func ciRun(dir, binary, profile, store string, seed uint64) (code int, err error) {
	code, err = decidedRun(dir, profile, "-binary", binary, "-log-store", store, "-seed", fmt.Sprint(seed))
	if err != nil {
		return unknown, err
	}
	log, _ := os.ReadFile(filepath.Join(dir, "run.log"))
	fmt.Printf("== %s, seed %d\n%s", profile, seed, log)
	return code, nil
}
