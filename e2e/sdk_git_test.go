//go:build sdk

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"limitd/internal/testutil/testenv"
)

// gitURL commits the files that an install from Git needs, and returns the URL of that repository.
func gitURL(t *testing.T) string {
	repo := t.TempDir()
	toolOutput(t, "..", "sh", "-ec", `tar -c --exclude node_modules .gitignore package.json LICENSE README.md sdk | tar -x -C "$0"
		cd "$0"; git init -q; git add .; git -c user.name=test -c user.email=test@example.com commit -qm test; git tag v1`, repo)
	return "git+file://" + repo
}

func TestSDKNodeInstallsFromGit(t *testing.T) {
	t.Parallel()
	needNode(t, "sdk/node")
	var root, sdk map[string]any
	if json.Unmarshal([]byte(strings.ReplaceAll(readText(t, "../package.json"), "./sdk/node/", "./")), &root) != nil ||
		json.Unmarshal([]byte(readText(t, "../sdk/node/package.json")), &sdk) != nil {
		t.Fatal("a package.json is not JSON")
	}
	for _, key := range []string{"name", "version", "engines", "types", "exports", "sideEffects", "dependencies"} {
		if !reflect.DeepEqual(root[key], sdk[key]) {
			t.Errorf("%s is %v in package.json, and %v in sdk/node", key, root[key], sdk[key])
		}
	}

	app := t.TempDir()
	writeNodeFile(t, app, "package.json", `{"type": "module"}`)
	toolOutput(t, app, "npm", "install", "--prefer-offline", "--no-audit", gitURL(t)+"#v1")
	writeNodeFile(t, app, "main.js", `import "limitd";
		import { startLimitd } from "limitd/testing";
		const node = await startLimitd();
		console.log("left:" + (await node.client.take("k", "5/min")).remaining);
		await node.stop();`)
	if out := toolOutput(t, app, "env", "LIMITD_BIN="+tools.limitd, "node", "main.js"); !strings.Contains(out, "left:4") {
		t.Errorf("the program printed %q", out)
	}
	if _, err := os.Stat(filepath.Join(app, "node_modules/limitd/sdk/node/dist/index.d.ts")); err != nil {
		t.Error(err)
	}
}

func TestSDKPythonInstallsFromGit(t *testing.T) {
	t.Parallel()
	python, app := testenv.Program(t, "python3-sdk"), t.TempDir()
	toolOutput(t, app, python, "-m", "pip", "install", "--no-index", "--no-build-isolation", "--target", app, "limitd @ "+gitURL(t)+"@v1#subdirectory=sdk/python")
	if out := toolOutput(t, app, python, "-c", "import limitd; print(limitd.__file__)"); !strings.Contains(out, app) {
		t.Errorf("Python imports %s", out)
	}
}
