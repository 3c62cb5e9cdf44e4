package policy

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"limitd/examples/policies"
)

func named(texts ...string) (files []File) {
	for i, text := range texts {
		files = append(files, File{string(rune('a' + i)), []byte(text)})
	}
	return files
}

func TestJoinKeepsEachFileInItsOwnScope(t *testing.T) {
	text, _, err := Join(File{}, named(
		"\ufeff# Offices\r\n[lists]\r\noffice = [\r\n  \"x\", # first\r\n]\r\n\r\n# About z\r\n  [[policy.z.rule]] # one\r\nname = 'r'\r\nwhen.u = '@staff'\r\nlimits = '1/1s'\r\n# dropped",
		"policy.m.rule = []\n[lists]\nstaff = 'y'",
		"[policy]\nb.on_error = 'open' # why\n[[policy.b.rule]]\nname = 'r'\nlimits = '''\n2/1s'''",
		"policy = { c = { rule = [] }, d.rule = [] } # inline\nlists = { more = ['z'] }",
	))
	want := "lists.more = ['z']\n# Offices\nlists.office = [\r\n  \"x\", # first\r\n]\nlists.staff = 'y'\n" +
		"policy.b.on_error = 'open' # why\npolicy.c = { rule = [] }\npolicy.d.rule = []\npolicy.m.rule = []\n" +
		"\n[[policy.b.rule]]\nname = 'r'\nlimits = '''\n2/1s'''\n" +
		"\n# About z\n[[policy.z.rule]] # one\nname = 'r'\nwhen.u = '@staff'\nlimits = '1/1s'\n"
	if err != nil || string(text) != want {
		t.Errorf("got %v\n%s\nwant\n%s", err, text, want)
	}
}

func TestJoinReplacesWholePoliciesOfTheBase(t *testing.T) {
	base := File{"base", []byte("lists.l = 'old'\n# About a\n[policy.a]\nheaders = 'none'\nrule = []\n# About b\n[policy.b]\nrule = []\n")}
	files := named("# New a\n[policy.a]\nrule = []\n# the end", "lists.l = 'new'\n[policy]")
	for range 2 {
		text, _, err := Join(base, files)
		if want := "lists.l = 'new'\n\n# New a\n[policy.a]\nrule = []\n\n# About b\n[policy.b]\nrule = []\n"; err != nil || string(text) != want {
			t.Fatalf("got %v\n%s\nwant\n%s", err, text, want)
		}
		base.Text = text
	}
}

func TestJoinNamesFileAndLine(t *testing.T) {
	const good = "\n\n[policy.z]\nrule = []\n"
	half := "policy.%s.rule = []\nlists.%[1]s = '" + strings.Repeat("x", MaxDocument/2) + "'"
	for want, files := range map[string][]File{
		"b:3: policy.a.rule[0].limit: unknown key":                                              named(good, "[[policy.a.rule]]\nname = 'r'\nlimit = '1/1s'"),
		"b:5: lists.l[1]: must be text":                                                         named("policy.a = { rule = [], exempt.u = '@l' }", "\n[lists]\nl = [\n'a',\n1.5]"),
		`a:3: policy.a.rule[0].on_expiry: unknown key "on_expiry" here; it belongs to a policy`: named("[[policy.a.rule]]\nname = 'r'\non_expiry = 'charge'\nlimits = '1/1s'"),
		`a:1: policy.a.keep: unknown key "keep" here; it belongs to a rule`:                     named("policy.a = { keep = '9d', rule = [] }"),
		`a:1: rule: unknown key "rule" here; it belongs to a policy, so begin each rule with`:   named("[[rule]]\nname = 'r'"),

		"b:2: invalid TOML":                                   named(good, "\n[policy.a"),
		"b:3: policy.z: is already defined at a:3":            named(good, good),
		"c:2: lists.l: is already defined at b:1":             named(good, "lists.l = 'a'", "[lists]\nl = 'b'"),
		"b:1: the file has no policy or list":                 named(good, "# nothing"),
		"b:2: polcy: unknown key":                             named(good, "\n[polcy.a]\nrule = []"),
		"b:1: the document is UTF-16":                         named(good, "\xff\xfe[\x00"),
		"a:1: the document has no policy":                     named("lists.a = 'a'", "lists.b = 'b'"),
		"a:2: the document is larger":                         named(fmt.Sprintf(half, "a"), fmt.Sprintf(half, "b")),
		"base:2: policy.old.exempt.u: unknown list \"gone\";": nil,
	} {
		var base File
		if files == nil {
			base, files = File{"base", []byte("[policy.old]\nexempt.u = '@gone'\nrule = []")}, named(good)
		}
		_, _, err := Join(base, files)
		problems, _ := errors.AsType[Problems](err)
		var got string
		for _, p := range problems {
			got += fmt.Sprintf("%s:%d: %s\n", p.File, p.Line, p.Text())
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %.300q, want %q", got, want)
		}
	}
}

// FuzzJoin checks that rewriting a document changes neither its validity nor its settings, and
// that merging it into the result changes nothing.
func FuzzJoin(f *testing.F) {
	for _, seed := range []string{
		policies.Document(), "[policy]", "policy = {}", "[policy]\na.rule = []\n[lists]\n'b' = [1]", "policy = { a.rule = [] } # c",
		"[[policy]]\na.rule = []", "policy = 1", "[lists.a]\n[policy.a]\nrule = []", "[policy.a]\nrule = []\n[policy]\n\"\" = 1",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		files := []File{{"a", text}}
		joined, _, err := Join(File{}, files)
		if _, direct := Parse(text); (err == nil) != (direct == nil) {
			t.Fatalf("Join: %v; Parse: %v", err, direct)
		}
		if err != nil {
			return
		}
		before, _ := decode(text)
		after, _ := decode(joined)
		if lists, _ := before["lists"].(map[string]any); len(lists) == 0 {
			delete(before, "lists")
		}
		if !reflect.DeepEqual(before, after) && fmt.Sprint(before) != fmt.Sprint(after) { // NaN differs from itself
			t.Fatalf("the settings changed:\n%s", joined)
		}
		if again, _, err := Join(File{"base", joined}, files); err != nil || string(again) != string(joined) {
			t.Fatalf("%v\n%s\nbecame\n%s", err, joined, again)
		}
	})
}
