package manual

import (
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
)

func TestManualLinksResolve(t *testing.T) {
	pages.CheckLinks(t, framework.ProjectFiles(t, ".md")...)
}

// Errors, alerts, help texts and comments name pages, with an anchor or a quoted heading.
func TestNamedPagesExist(t *testing.T) {
	named := regexp.MustCompile(`(?:"([A-Z][\w ]+)\\?" (?:in|of) )?\b((?:docs|deploy|examples)/[\w/-]+\.md)(?:#([\w-]+))?`)
	for _, suffix := range []string{".go", ".py", ".ts", ".yaml", ".yml", ".toml", ".tpl", ".txt", ".env", ".service", ".sh", ".conf"} {
		for _, path := range framework.ProjectFiles(t, suffix) {
			for _, m := range named.FindAllStringSubmatch(framework.ReadText(t, path), -1) {
				if !pages.Resolves(t, "../../"+m[2], pages.Anchor(m[1])+m[3]) {
					t.Errorf("%s names %s, which does not exist", path, m[0])
				}
			}
		}
	}
}

// layeredPackages returns the packages in ARCHITECTURE.md's table of layers, with a/{b, c} expanded.
func layeredPackages(t *testing.T) (all []string) {
	_, section, _ := strings.Cut(framework.ReadText(t, "../../ARCHITECTURE.md"), "\n### Layers\n")
	section, _, _ = strings.Cut(section, "|\n\n")
	for _, m := range regexp.MustCompile("`([^`{]+)(?:{(.*?)})?`").FindAllStringSubmatch(section, -1) {
		for name := range strings.SplitSeq(m[2], ", ") {
			all = append(all, m[1]+name)
		}
	}
	return all
}

func TestManualMapMatchesTheTree(t *testing.T) {
	rows := layeredPackages(t)
	rowOf := func(pkg string) int {
		return slices.IndexFunc(rows, func(row string) bool {
			tree, isTree := strings.CutSuffix(row, "...")
			return pkg == row || (isTree && strings.HasPrefix(pkg+"/", tree))
		})
	}
	used := map[int]bool{}
	for _, file := range framework.ProjectFiles(t, ".go") {
		row := rowOf(strings.TrimPrefix(filepath.Dir(file), "../../"))
		if used[row] = true; row < 0 {
			t.Errorf("ARCHITECTURE.md has no layer for %s", file)
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
		if err != nil {
			t.Fatal(err)
		}
		for _, spec := range parsed.Imports {
			pkg, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), "limitd/")
			if ours && rowOf(pkg) < row && !strings.HasSuffix(file, "_test.go") {
				t.Errorf("%s imports %s, which is listed before it in ARCHITECTURE.md", file, pkg)
			}
		}
	}
	for i, row := range rows {
		if !used[i] {
			t.Errorf("ARCHITECTURE.md lists %s, which does not exist", row)
		}
	}
}

// Without --merge, a pasted command would remove the reader's other policies.
func TestPastedCommandsKeepOtherPolicies(t *testing.T) {
	replacing := regexp.MustCompile(`limitd policy apply [\w./-]+\.toml.*`)
	for _, suffix := range []string{".md", ".py", ".ts", ".toml", ".yaml", ".java"} {
		for _, path := range framework.ProjectFiles(t, suffix) {
			for _, command := range replacing.FindAllString(framework.ReadText(t, path), -1) {
				if !strings.Contains(command, "--merge") {
					t.Errorf("%s: %s lacks --merge", path, command)
				}
			}
		}
	}
}

func TestTheLLMPageShowsTheExamples(t *testing.T) {
	page := framework.ReadText(t, "../../docs/llm.md")
	core := regexp.MustCompile(`(?s)docs: begin\n(.*?)\n+# docs: end`).FindStringSubmatch(framework.ReadText(t, "../../examples/python/llm_proxy.py"))
	if core == nil || !strings.Contains(page, core[1]) {
		t.Error("docs/llm.md does not show the marked part of llm_proxy.py")
	}
}

// A page with code in an SDK's language needs a test that runs it, and code outside a fence would escape that test.
func TestEveryPageWithCodeHasItsTest(t *testing.T) {
	testOf := map[string]string{
		"docs/clients.md":             "TestPagesRun",
		"examples/clients/README.md":  "TestPagesRun",
		"docs/go-client.md":           "TestManualQuotesTheExamples",
		"docs/lambda.md":              "TestDeployLambda",
		"examples/gateways/README.md": "TestLiteLLMSubclassOfTheManual",
		"docs/llm.md":                 "TestTheLLMPageShowsTheExamples",
		"examples/login-recipes.md":   "TestManualQuotesTheLoginRecipes, test_recipes.py and refusals.test.ts",
		"docs/migrate.md":             "TestGuideSeparatesDjangosLimiter",
		"docs/providers.md":           "TestSDKProviderPage",
		"examples/providers.md":       "TestSDKProviderPage",
		"docs/node.md":                "testNodeExamples",
		"docs/python.md":              "test_manual",
		"docs/tutorial.md":            "TestTutorialKeepsTheLibrary",
		"docs/sdk-tutorial.md":        "TestSDKTutorial",
		"docs/upstash.md":             "TestLibrariesUpstash",
		"sdk/node/README.md":          "testNodeExamples",
		"sdk/python/README.md":        "test_manual",
	}
	fenced := regexp.MustCompile("(?ms)^```(\\w*)\n.*?^```$")
	indented := regexp.MustCompile(`(?m)^    .*\b(limitd|limits|client)\.\w+\(.*`)
	for _, path := range framework.ProjectFiles(t, ".md") {
		page, text := strings.TrimPrefix(path, "../../"), framework.ReadText(t, path)
		hasCode := slices.ContainsFunc(fenced.FindAllStringSubmatch(text, -1), func(block []string) bool {
			return slices.Contains([]string{"go", "js", "javascript", "py", "python", "ts", "typescript"}, block[1])
		})
		if hasCode != (testOf[page] != "") {
			t.Errorf("%s: has code: %v; its test: %q", page, hasCode, testOf[page])
		}
		if line := indented.FindString(fenced.ReplaceAllString(text, "")); line != "" {
			t.Errorf("%s has code outside a fence: %s", page, line)
		}
	}
}
