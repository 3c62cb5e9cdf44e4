package main

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pelletier/go-toml/v2"
	"github.com/santhosh-tekuri/jsonschema/v6"

	"limitd/internal/config"
	"limitd/internal/policy"
	"limitd/internal/testutil/testenv"
)

// schemaCheck returns a function that validates TOML against what `limitd KIND schema` prints.
func schemaCheck(t *testing.T, kind string) func(text string) error {
	var out bytes.Buffer
	root := newRoot()
	root.SetArgs([]string{kind, "schema"})
	root.SetOut(&out)
	if err := root.Execute(); err != nil {
		t.Fatal(err)
	}
	printed, err := jsonschema.UnmarshalJSON(&out)
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("schema.json", printed); err != nil {
		t.Fatal(err)
	}
	compiled := compiler.MustCompile("schema.json")
	return func(text string) error {
		tree := map[string]any{}
		if err := toml.Unmarshal([]byte(text), &tree); err != nil {
			return err
		}
		asJSON, _ := json.Marshal(tree)
		value, err := jsonschema.UnmarshalJSON(bytes.NewReader(asJSON))
		if err != nil {
			return err
		}
		return compiled.Validate(value)
	}
}

// tomlExamples returns the project's TOML files, and the documents in its pages and test scripts.
func tomlExamples(t *testing.T) (policies, configs []string) {
	inPage := regexp.MustCompile("(?s)```toml\n(.*?)```|<<'?END'?\n(.*?)\nEND\n")
	inScript := regexp.MustCompile(`(?m)(?:^\|.*\n)+`)
	add := func(text string) {
		if strings.Contains(text, "[policy") || strings.Contains(text, "policy.") && strings.Contains(text, "rule") {
			policies = append(policies, text)
		} else {
			configs = append(configs, text)
		}
	}
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case d.IsDir() && slices.Contains([]string{"node_modules", "target", "site", ".git"}, d.Name()):
			return fs.SkipDir
		case filepath.Ext(path) == ".toml" && d.Name() != "pyproject.toml" && d.Name() != "Cargo.toml":
			add(testenv.ReadFile(t, path))
		case filepath.Ext(path) == ".md":
			for _, m := range inPage.FindAllStringSubmatch(testenv.ReadFile(t, path), -1) {
				if m[1] != "" || strings.Contains(m[2], "[policy") {
					add(m[1] + m[2])
				}
			}
		case strings.Contains(path, "resp/testdata/scripts/"):
			for _, lines := range inScript.FindAllString(testenv.ReadFile(t, path), -1) {
				add(strings.ReplaceAll("\n"+lines, "\n|", "\n"))
			}
		}
		return err
	})
	if err != nil || len(policies) < 100 || len(configs) < 3 {
		t.Fatalf("%d policy documents and %d configurations: %v", len(policies), len(configs), err)
	}
	return policies, configs
}

func TestSchemasAcceptEveryExample(t *testing.T) {
	policies, configs := tomlExamples(t)
	for kind, examples := range map[string][]string{"policy": policies, "config": configs} {
		check := schemaCheck(t, kind)
		for _, text := range examples {
			if err := check(text); err != nil {
				t.Errorf("%v\n%s", err, text)
			}
		}
	}
}

// changes calls try with each key of a tree removed, and with each value replaced by one of every type.
func changes(tree any, try func(mustFail bool)) {
	switch tree := tree.(type) {
	case []any:
		for _, item := range tree {
			changes(item, try)
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(tree)) {
			was := tree[key]
			for _, other := range []any{"x", 1, 0, -1, 0.5, true, []any{}, []any{was}, map[string]any{"x": 1}} {
				tree[key] = other
				try(false)
			}
			tree[key] = []any{[]any{"nested"}} // no key takes this
			try(true)
			delete(tree, key)
			try(false)
			tree[key] = was
			changes(was, try)
		}
	}
}

// An editor must not mark a file that limitd accepts.
func TestSchemasRefuseOnlyWhatTheParsersRefuse(t *testing.T) {
	examples, _ := filepath.Glob("../../examples/policies/*.toml")
	checks := map[string]func(string) error{"policy": schemaCheck(t, "policy"), "config": schemaCheck(t, "config")}
	for _, file := range append(testenv.Size(examples[:2], examples), "../../examples/billing.toml", "../../cluster.example.toml") {
		check, parse := checks["policy"], func(text []byte) error { _, err := policy.Parse(text); return err }
		if strings.Contains(file, "cluster") {
			check, parse = checks["config"], func(text []byte) error { _, err := config.Parse(file, text); return err }
		}
		var tree map[string]any
		if err := toml.Unmarshal([]byte(testenv.ReadFile(t, file)), &tree); err != nil {
			t.Fatal(err)
		}
		changes(tree, func(mustFail bool) {
			text, err := toml.Marshal(tree)
			if err != nil {
				t.Fatal(err)
			}
			if err := check(string(text)); err != nil && parse(text) == nil || err == nil && mustFail {
				t.Fatalf("the schema says %v, and the parser %v, of\n%s", err, parse(text), text)
			}
		})
	}
}

func TestSchemasFindMistakes(t *testing.T) {
	for kind, mistakes := range map[string][]string{
		"policy": {
			`polcy.a.rule = []`, `policy.a = {}`, `policy."a b".rule = []`, `policy.a = {rule=[], on_error="fail"}`, `policy.a = {rule=[], regional="51%"}`,
			`policy.a = {rule=[], attributes={ip="address"}}`, `policy.a.rule = [{limits="1/s"}]`, `policy.a.rule = [{name="r", limit="1/s"}]`,
			`policy.a.rule = [{name="r", rollout=101}]`, `policy.a.rule = [{name="r", shed={signal="s", form=1}}]`, `policy.a.rule = [{name="r", tiers={pro="1/s"}}]`,
		},
		"config": {`requirepas = "x"`, `limits.durability = "fast"`, `limits.max_ids = "9"`, `[node]`, `user = [{commands=["write"]}]`, `webhook = [{events=["all"]}]`},
	} {
		check := schemaCheck(t, kind)
		for _, text := range mistakes {
			if check(text) == nil {
				t.Errorf("the %s schema accepts %s", kind, text)
			}
		}
	}
}
