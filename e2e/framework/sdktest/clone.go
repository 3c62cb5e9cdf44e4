package sdktest

import (
	"path/filepath"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

// InstallBesideClone runs a script in a new directory, which it returns. Beside it is a repository
// with the SDKs' sources that has only the branch main.
func InstallBesideClone(t *testing.T, script string) string {
	root := t.TempDir()
	framework.MustRun(t, "../..", "sh", "-ec", `mkdir "$0/limitd" "$0/app"
		tar -c --exclude node_modules --exclude dist .gitignore package.json LICENSE README.md sdk | tar -x -C "$0/limitd"
		cd "$0/limitd"; git init -qb main; git add .; git -c user.name=test -c user.email=test@example.com commit -qm test`, root)
	app := filepath.Join(root, "app")
	framework.MustRun(t, app, "sh", "-ec", strings.Replace(script, "https://HOST/OWNER/limitd.git", "file://"+root+"/limitd", 1))
	return app
}
