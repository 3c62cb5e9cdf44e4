//go:build deploy

package deploy

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"limitd/e2e/framework"
	"limitd/e2e/framework/sdktest"
	"limitd/internal/testutil/testenv"
)

// By default, npm 12 refuses Git URLs and does not build a linked directory. The suite sdk runs the
// same commands with the machine's npm.
func TestDeployWithNpm12(t *testing.T) {
	t.Parallel()
	node, err := filepath.EvalSymlinks(testenv.Program(t, "node22"))
	if err != nil {
		t.Fatal(err)
	}
	setup := fmt.Sprintf(`export PATH=%q:%q:"$PATH" npm_config_prefer_offline=true npm_config_audit=false
		npm --version | grep -q '^12[.]'
		echo {} >package.json
		`, distTool(t, "npm/node_modules/.bin"), filepath.Dir(node))
	pages := framework.ReadText(t, "../../docs/node.md") + framework.ReadText(t, "../../docs/sdk-tutorial.md")
	commands := regexp.MustCompile(`(?m)^ *npm (install|pack) .*`).FindAllString(pages, -1)
	if len(commands) < 3 {
		t.Fatalf("the manual installs with %q", commands)
	}
	for _, command := range commands {
		t.Log(command)
		app := sdktest.InstallBesideClone(t, setup+command+"\necho allow-git=root >.npmrc\nnpm ci")
		framework.MustRun(t, app, node, "--input-type=module", "--eval", `import { Limitd } from "limitd"; import "limitd/testing";`)
	}
}
