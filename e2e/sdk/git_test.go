//go:build sdk

package sdk

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/e2e/framework/sdktest"
	"limitd/internal/testutil/testenv"
)

// eachInstall runs each command of the pages that begins with prefix, and calls check in its directory.
func eachInstall(t *testing.T, prefix string, pages []string, setup string, check func(t *testing.T, app string)) {
	var first []string
	for i, page := range pages {
		commands := regexp.MustCompile(`(?m)^    `+prefix+` .*$`).FindAllString(framework.ReadText(t, "../../"+page), -1)
		if i == 0 {
			first = commands
		}
		if len(commands) < 2 || !slices.Equal(commands, first) {
			t.Fatalf("%s installs with %q, and %s with %q", page, commands, pages[0], first)
		}
	}
	for _, command := range first {
		check(t, sdktest.InstallBesideClone(t, setup+"\n"+command))
	}
}

func TestSDKNodeInstallsFromGit(t *testing.T) {
	t.Parallel()
	framework.NeedNodeJS(t, "sdk/node")
	var root, sdk map[string]any
	if json.Unmarshal([]byte(strings.ReplaceAll(framework.ReadText(t, "../../package.json"), "./sdk/node/", "./")), &root) != nil ||
		json.Unmarshal([]byte(framework.ReadText(t, "../../sdk/node/package.json")), &sdk) != nil {
		t.Fatal("a package.json is not JSON")
	}
	for _, key := range []string{"name", "version", "engines", "types", "exports", "sideEffects", "dependencies"} {
		if !reflect.DeepEqual(root[key], sdk[key]) {
			t.Errorf("%s is %v in package.json, and %v in sdk/node", key, root[key], sdk[key])
		}
	}

	const setup = `echo '{"type": "module"}' > package.json; export npm_config_prefer_offline=true npm_config_audit=false`
	eachInstall(t, "npm", []string{"docs/node.md", "sdk/node/README.md"}, setup, func(t *testing.T, app string) {
		sdktest.WriteFile(t, app, "main.js", `import "limitd";
			import { startLimitd } from "limitd/testing";
			const node = await startLimitd();
			console.log("left:" + (await node.client.take("k", "5/min")).remaining);
			await node.stop();`)
		if out := framework.MustRun(t, app, "env", "LIMITD_BIN="+framework.Binary, "node", "main.js"); !strings.Contains(out, "left:4") {
			t.Errorf("the program printed %q", out)
		}
		framework.MustRun(t, app, "sh", "-c", "test -e node_modules/limitd/dist/index.d.ts || test -e node_modules/limitd/sdk/node/dist/index.d.ts")
	})
}

func TestSDKPythonInstallsFromGit(t *testing.T) {
	t.Parallel()
	python := testenv.Program(t, "python3-sdk")
	// pip takes the build tools from this Python, and leaves it unchanged.
	setup := fmt.Sprintf(`pip() { %q -m pip "$@" --no-index --no-build-isolation --target .; }`, python)
	eachInstall(t, "pip install", []string{"docs/python.md", "sdk/python/README.md"}, setup, func(t *testing.T, app string) {
		if out := framework.MustRun(t, app, python, "-c", "import limitd; print(limitd.__file__)"); !strings.Contains(out, app) {
			t.Errorf("Python imports %s", out)
		}
	})
}
