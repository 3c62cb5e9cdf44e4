package sdktest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

// InstallTarball packs the Node SDK, installs it in a new directory, and compiles the tests and
// examples against it. It returns the directory.
func InstallTarball(t *testing.T) string {
	root := t.TempDir()
	dir := filepath.Join(root, "app")
	// In a copy, because the build empties sdk/node/dist, which other tests use.
	framework.MustRun(t, "../..", "sh", "-ec", `tar -c --exclude node_modules --exclude dist Makefile sdk/node | tar -x -C "$0"`, root)
	modules, _ := filepath.Abs("../../sdk/node/node_modules")
	if err := os.Symlink(modules, filepath.Join(root, "sdk/node/node_modules")); err != nil {
		t.Fatal(err)
	}
	framework.MustRun(t, root, "make", "dist-node", "DIST="+root)
	tarballs, _ := filepath.Glob(filepath.Join(root, "*.tgz"))
	if len(tarballs) != 1 {
		t.Fatalf("make dist-node wrote %q", tarballs)
	}
	// Express, Hono, esbuild and the compiler are found in the parent directory.
	if err := os.Symlink(modules, filepath.Join(root, "node_modules")); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(dir, os.DirFS("../sdk/node")); err != nil {
		t.Fatal(err)
	}
	examples, _ := filepath.Glob("../../examples/node/*.ts")
	examples = slices.DeleteFunc(examples, func(path string) bool { return strings.Contains(path, "/llm-") }) // they have their own packages
	framework.MustRun(t, ".", "cp", append(examples, "../../examples/node/tsconfig.json", "../../examples/node/reports.toml", dir)...)
	WriteFile(t, dir, "package.json", `{"type": "module"}`)
	framework.MustRun(t, dir, "npm", "install", "--offline", "--no-audit", tarballs[0])
	framework.MustRun(t, dir, "node", filepath.Join(modules, "typescript/bin/tsc"))
	return dir
}

// WriteFile writes a file into an application's directory.
func WriteFile(t *testing.T, dir, name, text string) {
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// RunNodeLive runs e2e/sdk/node/live.test.ts against one node of the binary bin. The directory dir
// comes from [InstallTarball].
func RunNodeLive(t *testing.T, dir, bin string) {
	c := framework.NewCluster(t, 1, framework.PatientLimits+"max_ids = 10000\n")
	nd, urlOf := c.Nodes[0], c.EnableHTTP()
	c.StartBuild(bin, nd)
	c.AwaitAllReady()
	const policy = `policy.always = { headers = "retry-after", rule = [{ name = "hour", by = "user", limits = "log:1/1h", charge = "always" }] }`
	if err := nd.Client.Do(t.Context(), "RL.POLICY", "SET", policy).Err(); err != nil {
		t.Fatal(err)
	}
	framework.MustRun(t, dir, "env", "ADDR="+nd.Addr, "URL="+urlOf[nd], "node", "dist/live.test.js")
}
