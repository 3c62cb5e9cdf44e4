package client

import (
	"go/build"
	"os"
	"strings"
	"testing"
)

// This directory has the tests of the client, and links to its sources. The tests run the real
// server, and `go mod tidy` fetches the dependencies of an imported package's tests: in the
// client's own directory, they would add Raft and Lua to every user's module.
func TestTheClientHasNoServerDependency(t *testing.T) {
	pkg := must(build.ImportDir("..", 0))
	if len(pkg.TestGoFiles)+len(pkg.XTestGoFiles) > 0 {
		t.Error("move the client's tests to client/whitebox")
	}
	for _, name := range pkg.GoFiles {
		if target, _ := os.Readlink(name); target != "../"+name {
			t.Errorf("in client/whitebox, run ln -s ../%s", name)
		}
	}
	for _, path := range pkg.Imports {
		if strings.HasPrefix(path, "limitd") || strings.Contains(path, ".") && !strings.HasPrefix(path, "github.com/redis/go-redis/") {
			t.Errorf("the client imports %s", path)
		}
	}
}
