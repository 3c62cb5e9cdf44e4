//go:build sdk

package sdk

import (
	"testing"

	"limitd/e2e/framework"
	"limitd/e2e/framework/sdktest"
)

// nodeApp returns a new directory in which programs can import limitd. It leaves sdk/node/dist alone, which other tests use.
func nodeApp(t *testing.T) string {
	framework.NeedNodeJS(t, "sdk/node")
	dir, pkg := t.TempDir(), t.TempDir()
	framework.MustRun(t, "../../sdk/node", "cp", "-R", "src", "package.json", "tsconfig.json", pkg)
	framework.MustRun(t, "../../sdk/node", "node", "node_modules/typescript/bin/tsc", "-p", pkg)
	framework.MustRun(t, dir, "sh", "-ec", `mkdir node_modules && ln -s "$0" node_modules/limitd`, pkg)
	return dir
}

// runScenarios starts a cluster and a driver in dir, and plays all scenarios.
func runScenarios(t *testing.T, dir string, command ...string) {
	sdktest.Play(t, sdktest.ReadScenarios(t, "../.."), dir, command...)
}
