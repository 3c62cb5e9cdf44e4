package client

import (
	"go/build"
	"slices"
	"strings"
	"testing"
)

// `go mod tidy` fetches the dependencies of an imported package's tests, so a test that imported
// the server would add Raft and Lua to every user's module.
func TestTheClientHasNoServerDependency(t *testing.T) {
	const goRedis = "limitd/internal/base/redisclient"
	helpers := []string{goRedis, "limitd/client/internal/testserver", "limitd/internal/testutil/nettest"}
	pkg := must(build.ImportDir(".", 0))
	check := func(who string, imports []string, allowed ...string) {
		for _, path := range imports {
			standard := !strings.HasPrefix(path, "limitd") && !strings.Contains(path, ".")
			if standard || strings.HasPrefix(path, "github.com/redis/go-redis/") || slices.Contains(allowed, path) {
				continue
			}
			t.Errorf("%s imports %s", who, path)
		}
	}
	check("the client", pkg.Imports, goRedis)
	check("a test of the client", slices.Concat(pkg.TestImports, pkg.XTestImports), append(helpers, "limitd/client")...)
	for _, helper := range helpers {
		check(helper, must(build.ImportDir(".."+strings.TrimPrefix(helper, "limitd"), 0)).Imports, helpers...)
	}
}
