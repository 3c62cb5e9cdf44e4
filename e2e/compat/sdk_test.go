//go:build compat

package compat

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/e2e/framework/sdktest"
	"limitd/internal/testutil/testenv"
)

// The release's own drivers and packages play its scenarios against this build, and today's
// packages still have its public API.

func TestReleasePythonSDK(t *testing.T) {
	t.Parallel()
	python := testenv.Program(t, "python3-sdk")
	api := func(t *testing.T, checkout string) string {
		return framework.MustRun(t, ".", "env", "PYTHONPATH="+checkout+"/sdk/python/src", python, "-B", "../sdk/python/api.py")
	}
	now := api(t, "../..")
	runReleases(t, billingEntry, func(t *testing.T, rel release) {
		known := []string{"limitd.Client.take takes key at 1"}
		if rel.entry >= expiryEntry {
			known = append(known, "limitd.litellm.Budgets.estimate takes caller at 1", "limitd.litellm.budgets")
		}
		wantLinesKept(t, known, api(t, rel.src), now)
		sdktest.Play(t, rel.scenarios(t), rel.src, "env", "PYTHONPATH=sdk/python/src", python, "e2e/sdk/python/driver.py", "sync")
	})
}

func TestReleaseNodeSDK(t *testing.T) {
	t.Parallel()
	nodeJS := framework.NeedNodeJS(t, "sdk/node")
	api := func(t *testing.T, dir string) string {
		return framework.MustRun(t, ".", "node", "../sdk/node/api.mjs", dir)
	}
	now, installed := api(t, "../../sdk/node"), sdktest.InstallTarball(t)
	// Each release keeps a core busy with compilers and clients, and the live test has timeouts of seconds.
	cores := make(chan struct{}, runtime.GOMAXPROCS(0))
	runReleases(t, billingEntry, func(t *testing.T, rel release) {
		cores <- struct{}{}
		defer func() { <-cores }()
		released := filepath.Join(rel.src, "sdk/node")
		modules, _ := filepath.Abs("../../sdk/node/node_modules")
		if err := os.Symlink(modules, filepath.Join(released, "node_modules")); err != nil && !os.IsExist(err) {
			t.Fatal(err)
		}
		known := []string{"Limitd.take takes 2"}
		if rel.entry >= correctionsEntry {
			known = append(known, "typeof testing.startLimitd takes 1")
		}
		wantLinesKept(t, known, api(t, released), now)

		sdktest.RunNodeLive(t, installed, rel.bin) // today's package against the release's node

		// Inside the package, the driver's import of "limitd" is the package itself.
		sdktest.WriteFile(t, released, "src/driver.ts", framework.ReadText(t, filepath.Join(rel.src, "e2e/sdk/node/driver.ts")))
		framework.MustRun(t, released, "node", filepath.Join(modules, "typescript/bin/tsc"), "--noCheck", "--declaration", "false")
		sdktest.Play(t, rel.scenarios(t), released, nodeJS, "dist/driver.js", "express")
	})
}

// wantLinesKept checks that now has every released line. The known lines must be among them.
func wantLinesKept(t *testing.T, known []string, released, now string) {
	t.Helper()
	before, after := strings.Split(released, "\n"), strings.Split(now, "\n")
	for _, line := range known {
		if !slices.Contains(before, line) {
			t.Errorf("the release's API lacks %q:\n%s", line, released)
		}
	}
	for _, line := range before {
		if !slices.Contains(after, line) {
			t.Errorf("removed or changed: %s", line)
		}
	}
}

// scenarios returns those of the release, except the ones that wait for an election or a renewal,
// which test the client more than the server.
func (r release) scenarios(t *testing.T) []json.RawMessage {
	slow := regexp.MustCompile(`"fault": "kill"|"ttl_ms": \d{1,4}\b`)
	all := slices.DeleteFunc(sdktest.ReadScenarios(t, r.src), func(s json.RawMessage) bool { return slow.Match(s) })
	const least = 10
	if len(all) < least {
		t.Fatalf("only %d scenarios are left", len(all))
	}
	if r.entry < expiryEntry {
		return all
	}

	// To save time, a release from 0.5.0 on plays only its first scenarios and those that it added or
	// changed. The others are played by an older SDK here, and by today's in the suite sdk.
	previous := releases[slices.IndexFunc(releases, func(o release) bool { return o.commit == r.commit })-1]
	played := framework.MustRun(t, "../..", "git", "show", previous.commit+":sdk/scenarios.json")
	changed := slices.DeleteFunc(all[least:], func(s json.RawMessage) bool { return strings.Contains(played, string(s)) })
	return slices.Concat(all[:least], changed)
}
