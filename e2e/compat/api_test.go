//go:build compat

package compat

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

// Every exported identifier of the release still exists with its type, and no exported
// interface has gained a method. A type may have moved behind an alias.
func TestReleaseExportedNamesRemain(t *testing.T) {
	t.Parallel()
	now := exportedAPI(t, releases[len(releases)-1].publicPackages(), "go", "-C", "../..", "list")
	runReleases(t, 0, func(t *testing.T, rel release) {
		// With the settings of buildReleases, so that nothing is compiled again.
		for _, line := range exportedAPI(t, rel.publicPackages(), "go", "-C", rel.src, "list", "-trimpath") {
			if !slices.Contains(now, line) {
				t.Errorf("removed or changed: %s", line)
			}
		}
	})
}

// publicPackages are the packages of the release that other modules may import.
func (r release) publicPackages() []string {
	packages := []string{"algo", "cluster", "fsm", "limiter", "mutant", "resp", "snapshot", "trace"}
	if r.hasFeatures() {
		packages = append(packages, "client", "examples/policies")
	}
	if r.entry >= correctionsEntry {
		packages = append(packages, "client/limitdtest")
	}
	return packages
}

// exportedAPI lists the exported names of packages, which a go list command finds.
func exportedAPI(t *testing.T, packages []string, goList ...string) (lines []string) {
	args := slices.Concat(goList[1:], []string{"-export", "-f", "{{.ImportPath}} {{.Export}}"})
	for _, path := range packages {
		args = append(args, "limitd/"+path)
	}
	exportFiles := map[string]string{}
	for line := range strings.Lines(framework.MustRun(t, ".", goList[0], args...)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exportFiles[path] = file
	}
	imports := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exportFiles[path])
	})
	parameterName := regexp.MustCompile(`(\(|, )\w+ `)
	add := func(prefix string, obj types.Object, typ types.Type) {
		if text := types.TypeString(typ, func(*types.Package) string { return "" }); obj.Exported() {
			lines = append(lines, fmt.Sprintf("%s.%s %s", prefix, obj.Name(), parameterName.ReplaceAllString(text, "$1")))
		}
	}
	for _, path := range packages {
		pkg, err := imports.Import("limitd/" + path)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range pkg.Scope().Names() {
			obj := pkg.Scope().Lookup(name)
			if _, isType := obj.(*types.TypeName); !isType || !obj.Exported() {
				add(path, obj, obj.Type())
				continue
			}
			if s, ok := obj.Type().Underlying().(*types.Struct); ok {
				for field := range s.Fields() {
					add(path+"."+name, field, field.Type())
				}
			} else {
				add(path, obj, obj.Type().Underlying())
			}
			for method := range types.NewMethodSet(types.NewPointer(obj.Type())).Methods() {
				add(path+"."+name, method.Obj(), method.Type())
			}
		}
	}
	return lines
}
