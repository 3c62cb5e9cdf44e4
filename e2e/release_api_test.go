//go:build compat

package e2e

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
)

// Every exported identifier of the release still exists with its type, and no exported
// interface has gained a method. A type may have moved behind an alias.
func TestReleaseExportedNamesRemain(t *testing.T) {
	forEachRelease(t, func(t *testing.T, rel release) {
		packages := []string{"algo", "cluster", "fsm", "limiter", "resp", "snapshot", "trace"}
		if rel.hasFeatures() {
			packages = append(packages, "client", "examples/policies")
		}
		now := exportedAPI(t, packages, "go", "-C", "..", "list")
		// With the settings of release.build, so that nothing is compiled again.
		for _, line := range exportedAPI(t, packages, "go", "-C", rel.src, "list", "-trimpath") {
			if !slices.Contains(now, line) {
				t.Errorf("removed or changed: %s", line)
			}
		}
	})
}

// exportedAPI lists the exported names of packages, which a go list command finds.
func exportedAPI(t *testing.T, packages []string, goList ...string) (lines []string) {
	args := slices.Concat(goList[1:], []string{"-export", "-f", "{{.ImportPath}} {{.Export}}"})
	for _, path := range packages {
		args = append(args, "limitd/"+path)
	}
	exportFiles := map[string]string{}
	for line := range strings.Lines(toolOutput(t, ".", goList[0], args...)) {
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
