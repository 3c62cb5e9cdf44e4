package policy

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// Each comment is part of the error that its line must have.
const faulty = `[lists]
office = [
  "192.0.2.0/24",
  "192.0.2.0/33", # write it like 192.0.2.0/24
]
[policy.a]
on_error = "open" # use "closed"
header = "all" # did you mean "headers"?
attributes.ip = "ip"
attributes.usr = "lower" # did you mean "user"?
attributes.token = "secret"
attributes.to = "mail" # did you mean "email"?
attributes.phone = "phone:UK" # two-letter ISO 3166 code
attributes.wide = "ip/32" # must be 48 to 128
request_headers.api = "X-Api-Key"
request_query.api = "key" # request_headers supplies api already
request_query.path = "p" # forward-auth supplies path itself
exempt = [
  { ip = "@office" },
  { ip = "@ofice" }, # did you mean "office"?
  { ip = "192.0.2.1:80" }, # not an IP address or CIDR range
  { token = "hunter2" }, # sha256sum
  { peer = "10.0.0.0/8" }, # declare attributes = { peer = "ip" }
  {}, # would match every call
]
[[policy.a.rule]]
name = "one"
budget = "sms"
limits = ["5/1m"]
[[policy.a.rule]]
name = "one" # choose another name
by = ["user.net"] # declare attributes = { user = "ip" }
charge = "commit"
limits = [
  "10/1x", # use ms, s, m
  "leaky:1/1s", # leaky takes no holds
  "5/1m",
  "6/60s", # would share a counter
]
block = [30] # write a number and a unit
cost = "5" # without quotes
rollout = 150 # from 0 to 100
[[policy.a.rule]] # add name =
tier_by = "plan"
[policy.a.rule.tiers]
free = ["1/1s"]
default = "fre" # did you mean "free"?
[[policy.b.rule]] # the rule limits nothing
name = "empty"
[[policy.b.rule]]
name = "sms"
by = "user"
budget = "sms" # the same by
limits = ["5/1h"] # the same algorithms and periods
failure_ratio = { over = 30, window = "1m" } # from 0 to
adaptive = { signal = "s", max = 4 } # starting value
[policy.c] # has no rule
`

func TestEveryErrorHasItsLineAndASuggestion(t *testing.T) {
	for _, text := range []string{faulty, "\ufeff" + strings.ReplaceAll(faulty, "\n", "\r\n")} {
		_, err := Parse([]byte(text))
		problems, _ := errors.AsType[Problems](err)
		got := map[int][]string{}
		for _, p := range problems {
			got[p.Line] = append(got[p.Line], p.Text())
		}
		for i, line := range strings.Split(faulty, "\n") {
			if _, want, _ := strings.Cut(line, " # "); len(got[i+1]) != min(1, len(want)) || want != "" && !strings.Contains(got[i+1][0], want) {
				t.Errorf("%s: %q", line, got[i+1])
			}
		}
		if strings.Contains(problems.Error(), "hunter2") {
			t.Error("the error repeats a secret")
		}
	}
}

func TestUnreadableDocuments(t *testing.T) {
	for text, want := range map[string]string{
		"[policy.a]\nx =\u00a01":             "no-break space",
		"[policy.a]\non_error = open":        "line 2: invalid TOML",
		"\xff\xfe[\x00":                      "save it as UTF-8",
		"# nothing":                          "has no policy",
		"[policies.a]":                       "policy",
		"policy = 5":                         "must be a table",
		`policy."a\r\nb".rule = []`:          `"a\r\nb" is not a valid name`,
		"a = " + strings.Repeat("[", 50_000): "invalid TOML",
		strings.Repeat("#", MaxDocument+1):   "larger than",
		"policy.a.rule = [" + strings.Repeat("{},", 200) + "]": "there are more errors",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) || strings.ContainsAny(err.Error(), "\r\n") {
			t.Errorf("%.40q: %.200v", text, err)
		}
	}
}

func plan(t rapid.TB, doc *Document, name, value string) (pl Plan) {
	if err := pl.Make(doc.Policies["p"], Request{Attrs: []Attr{{[]byte(name), []byte(value)}}}); err != nil {
		t.Fatal(err)
	}
	return pl
}

func compile(t rapid.TB, format string, args ...any) *Document {
	doc, err := Parse(fmt.Appendf(nil, format, args...))
	if err != nil {
		t.Fatal(err)
	}
	return doc
}

func TestOverlappingRangesMatchLikeAList(t *testing.T) {
	addr := rapid.Custom(func(t *rapid.T) netip.Addr {
		b := rapid.Byte().Draw(t, "byte")
		return rapid.SampledFrom([]netip.Addr{netip.AddrFrom4([4]byte{b}), netip.AddrFrom16([16]byte{b})}).Draw(t, "family")
	})
	rapid.Check(t, func(t *rapid.T) {
		var ranges []netip.Prefix
		list := ""
		for i, a := range rapid.SliceOf(addr).Draw(t, "ranges") {
			ranges = append(ranges, netip.PrefixFrom(a, rapid.IntRange(1, 8).Draw(t, "bits")))
			list += fmt.Sprintf("%q,", ranges[i])
		}
		doc := compile(t, `policy.p = {attributes.ip = "ip", exempt.ip = [%s], rule = []}`, list)
		for _, a := range rapid.SliceOf(addr).Draw(t, "callers") {
			if got := plan(t, doc, "ip", a.String()).Exempt; got != slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(a) }) {
				t.Fatalf("%v in %v: %v", a, ranges, got)
			}
		}
	})
}

func TestRolloutOnlyAddsKeys(t *testing.T) {
	enforced := map[int]bool{}
	for _, percent := range []int{0, 10, 50, 100} {
		doc := compile(t, `policy.p.rule = [{name = "r", by = "u", limits = "1/1s", rollout = %d}]`, percent)
		for u := range 2000 {
			if plan(t, doc, "u", fmt.Sprint(u)).Steps[0].Mode == Enforce {
				enforced[u] = true
			} else if enforced[u] {
				t.Fatalf("key %d is no longer enforced at %d%%", u, percent)
			}
		}
		if off := len(enforced) - 20*percent; max(off, -off) > 4*min(percent, 100-percent, 15) {
			t.Errorf("%d%% enforces %d of 2000 keys", percent, len(enforced))
		}
	}
}

func TestKeys(t *testing.T) {
	doc := compile(t, `policy.p.rule = [{name = "r", by = "u", limits = "1/1s"}]`)
	key := func(value string) []byte { return plan(t, doc, "u", value).Steps[0].Key }
	if k := key("a\x1b b"); string(k) != "\x01p\x01r\x01u\x04a\x1b b" || FormatKey(k) != `u="a\x1b b"` {
		t.Errorf("stored as %q, shown as %s", k, FormatKey(k))
	}
	long := strings.Repeat("x", 4000)
	a := key(long + "a")
	if len(a) != 136 || slices.Equal(a, key(long+"b")) || slices.Equal(a, key(string(a[7:]))) {
		t.Errorf("long values collide or are not cut: %q", a)
	}
}

func TestDiffIgnoresLayout(t *testing.T) {
	got, err := Diff([]byte(`lists.l = ["a", "b"]
policy.p.rule = [{name = "x", limits = ["1/1s"]}, {name = "y", limits = ["2/1s"]}]`), []byte(`lists.l = ["b", "c"]
[[policy.p.rule]] # moved
name = "y"
limits = ['2/1s']
[[policy.p.rule]]
name = "x"
limits = ["3/1s"]`))
	want := []Change{{"lists.l", `"a"`, ""}, {"lists.l", "", `"c"`}, {"policy.p.rule.x.limits", `["1/1s"]`, `["3/1s"]`}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v, %v", got, err)
	}
}

func TestAccentsHaveOneEncoding(t *testing.T) {
	for _, k := range []kind{lowerKind, emailKind} {
		v, err := (&attribute{kind: k}).normalise(new([]byte), []byte("JOSE\u0301@example.com"))
		if string(v.text) != "jos\u00e9@example.com" {
			t.Errorf("%s: %+q, %v", kindNames[k], v.text, err)
		}
	}
}
