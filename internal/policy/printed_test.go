package policy

import (
	"bytes"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestPrintedKeysReadBack(t *testing.T) {
	pieces := rapid.SampledFrom([]string{"a", "B", "É", " ", `"`, `\`, "%25", "%3F", "%23", "/", ".", "+", "=", " v=", "\xff", "\n", secretPrefix, strings.Repeat("x", 64)})
	text := rapid.Map(rapid.SliceOfN(pieces, 0, 6), func(all []string) string { return strings.Join(all, "") })
	values := map[string]*rapid.Generator[string]{
		"text": text, "lower": text, "path": text, "secret": text,
		"path:lower": text.Filter(func(s string) bool {
			_, err := NormalLowerPath(s)
			return err == nil
		}),
		"email":    rapid.StringMatching(`[a-zA-Z]{1,3}(x{130})?[.+]?[a-z]@(gmail\.com|B\.example)`),
		"ip":       rapid.SampledFrom([]string{"192.0.2.7", "2001:db8:1:2::3", "::ffff:192.0.2.7"}),
		"ip/48":    rapid.SampledFrom([]string{"192.0.2.7:80", "2001:db8:1:2::3"}),
		"ip/56":    rapid.SampledFrom([]string{"192.0.2.7:80", "[2001:db8:1:2ff::3]:80"}),
		"ip/128":   rapid.SampledFrom([]string{"192.0.2.7", "[2001:db8:1:2::3]"}),
		"phone:BD": rapid.SampledFrom([]string{"01712345678", "+442079460958"}),
	}
	for kind, value := range values {
		p := compile(t, `policy.p = {attributes = {u = %q, ip = "ip"}, rule = [{name = "r", by = ["ip.net", "u", "v"], missing = "shared", limits = "1/1s"}]}`, kind).Policies["p"]
		rapid.Check(t, func(t *rapid.T) {
			var pl Plan
			attrs := []Attr{{[]byte("u"), []byte(value.Draw(t, kind))}, {[]byte("v"), []byte(text.Draw(t, "v"))}, {[]byte("ip"), []byte(values["ip"].Draw(t, "ip"))}}
			if err := pl.Make(p, Request{Attrs: attrs}); err != nil {
				t.Fatal(err)
			}
			key := pl.Steps[0].Key
			whole, _ := ParseAttr([]byte(FormatKey(key)))
			fields, ok := p.AttrsOf("r", key)
			for i := range fields {
				fields[i].Value = []byte(Quote(fields[i].Value))
			}
			for _, printed := range [][]Attr{{whole}, SplitKey(FormatKey(key)), fields} {
				if again, err := p.KeyOf(p.Rules[0], printed); !ok || err != nil || !bytes.Equal(again, key) {
					t.Fatalf("%s reads back as %s, %v", FormatKey(key), FormatKey(again), err)
				}
			}
		})
	}
}

func TestLowerPathsMatchEverySpelling(t *testing.T) {
	doc, err := Parse([]byte(`policy.p.attributes = { path = "path:lower" }
policy.p.rule = [{name = "r", by = "path", limits = "1/s", when = { path = ["/Login", "/API/*"] }}]`))
	if err != nil || !doc.NeedsLevel5 {
		t.Fatalf("%v; NeedsLevel5 must be set", err)
	}
	a := doc.Policies["p"].attrs[0]
	for raw, want := range map[string]string{
		"/LOGIN": "/login", "/login/?x=Y": "/login", "//%4cogin": "/login", "/Api/É": "/api/é",
		"/a%0Ab": "/a\nb", "/login%23a": "/login#a", `/api\login`: `/api\login`, "/api%5Clogin": `/api\login`,
		"//u@h/login": "/u@h/login", "/a..b?/../": "/a..b", "/.../a%2Fb": "/.../a/b",
		"/http://host/a": "/http:/host/a",
	} {
		if v, err := a.normalise(new([]byte), []byte(raw)); err != nil || string(v.text) != want {
			t.Errorf("%s became %q, %v", raw, v.text, err)
		}
	}
	for _, raw := range []string{
		"/login%0A", "/login%0a?b", "/login\n", "http:/login", "HTTP://host:1/login", "http://h:acme/report",
		"/u/a#/export", `/login\#`, `/api\login?a#`, "//u@h/login#", `/\u@v@h:1/login?a#`, `http://host\api\login`, `http://host/api\login`,
		"/api/..", "/u/./export", "/api/%2e", "/api/%2F", "/api/.%2F.", "/api/a%2F..%2F..%2Fx", "/api/%2e%2e/x", `/api/a\..\..\x#`,
	} {
		if v, err := a.normalise(new([]byte), []byte(raw)); err == nil {
			t.Errorf("%s became %q", raw, v.text)
		}
	}
	var s set
	if err := s.add(&a, "/API/*"); err != nil || string(s.globs[0]) != "/api/*" {
		t.Errorf("the pattern became %q, %v", s.globs, err)
	}
}
