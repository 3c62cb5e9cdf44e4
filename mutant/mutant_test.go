package mutant

import (
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"limitd/internal/testutil/defect"
	"limitd/internal/testutil/testenv"
)

// This is the part of the command mutant that is cheap enough for every commit. It checks types
// instead of compiling, and runs no detector.
func TestEveryPatchAppliesAndHasADetector(t *testing.T) {
	root, err := filepath.Abs("..")
	must(t, err)
	names, err := defect.Names(root)
	must(t, err)
	if len(names) == 0 {
		t.Fatal("there are no patches")
	}
	fset := token.NewFileSet()
	config := types.Config{Importer: compiledPackages(t, fset)}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			d, err := defect.Load(root, name)
			must(t, err)
			if !hasTest(t, filepath.Join(root, d.Package), d.Test) {
				t.Errorf("%s has no test %s", d.Package, d.Test)
			}
			patched, err := d.Apply()
			must(t, err)
			for path := range patched {
				dir := filepath.Dir(path)
				_, err := config.Check(dir, fset, parsePackage(t, fset, dir, patched), nil)
				must(t, err)
			}
		})
	}
}

func hasTest(t *testing.T, dir, test string) bool {
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	must(t, err)
	return slices.ContainsFunc(files, func(file string) bool {
		text, err := os.ReadFile(file)
		must(t, err)
		return strings.Contains(string(text), "\nfunc "+test+"(")
	})
}

// parsePackage parses the package in dir, with the patched files in place of the originals.
func parsePackage(t *testing.T, fset *token.FileSet, dir string, patched map[string]string) (files []*ast.File) {
	pkg, err := build.ImportDir(dir, 0)
	must(t, err)
	for _, name := range pkg.GoFiles {
		path := filepath.Join(dir, name)
		var source any
		if text, ok := patched[path]; ok {
			source = text
		}
		file, err := parser.ParseFile(fset, path, source, parser.SkipObjectResolution)
		must(t, err)
		files = append(files, file)
	}
	return files
}

// compiledPackages imports the packages of the server, the mirror and limitd shard from the build cache.
func compiledPackages(t *testing.T, fset *token.FileSet) types.Importer {
	list := exec.Command("go", "list", "-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}",
		"limitd/internal/server", "limitd/internal/proxy/...", "limitd/internal/cli/mirrorctl", "limitd/internal/cli/shardctl")
	list.Stderr = t.Output()
	out, err := list.Output()
	must(t, err)
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	return importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
}

var must = testenv.Must
