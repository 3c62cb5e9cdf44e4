package envoyconf

import (
	"fmt"
	"strings"
	"testing"
)

// Package envoy tests how the converted rules decide.
func TestMessages(t *testing.T) {
	tree := func(text string) string { return "domain: d\ndescriptors: [" + text + "]\n" }
	configMap := func(data string) string {
		return "{apiVersion: v1, kind: ConfigMap, metadata: {name: m}, data: {" + data + "}}\n"
	}
	const entry = `a.yaml: "{domain: d, descriptors: [{key: a, rate_limit: {unit: day, requests_per_unit: 7}}]}"`
	many := func(format string) string {
		var b strings.Builder
		for i := range 1000 {
			fmt.Fprintf(&b, "{"+format+", rate_limit: {unit: day, requests_per_unit: 7}},", i)
		}
		return tree(b.String())
	}
	for _, tc := range [][2]string{
		{"", "domain is missing"},
		{"domain: d\n---\n", "rule = []"},
		{"domain: d\ndescriptors: 3", "line 2: unexpected int"},
		{"domain: d\ndescriptors:\n\t- key: a", "line 3 is indented with a tab"},
		{"kind: Service\n---\nkind: ConfigMap\ndata:\n \ta: b", "line 5 is indented with a tab"},
		{tree("{key: a, ratelimit: {}}"), `line 2: unknown key "ratelimit"`},
		{tree("{key: a, rate_limit: {unit: minutes}}"), `descriptor "a": unit "minutes"`},
		{tree("{key: a, rate_limit: {unit: day, requests_per_unit: 1.000}}"), `line 2: "1.000"`},
		{tree("{key: a, rate_limit: {unit: day, unlimited: true}}"), "cannot have a unit"},
		{tree("{key: a, rate_limit: {unit: day, name: n, replaces: [{name: n}]}}"), "cannot replace itself"},
		{tree("{key: a, quota_mode: true}"), `descriptor "a": quota_mode is dropped`},
		{tree("{key: a, rate_limit: {unit: day}}"), "every request is denied"},
		{tree("{key: ｕser}"), `"\uff55ser" has a space at one end, or an invisible or full-width`},
		{"domain: 'd '", `domain "d " has a space`},
		{tree("{key: a}"), `add charge = "always"`},
		{tree("{value: a}"), "key is missing"},
		{tree("{key: a}") + "---\n" + tree("{key: a}"), "given twice"},
		{tree(strings.Repeat("{key: a, descriptors: [", 40) + strings.Repeat("]}", 40)), "nested 32 deep"},
		{"name: n\n" + tree(`{key: a, value: "", rate_limit: null, descriptors: [{key: b, rate_limit: {unit: DAY, requests_per_unit: 7}}]}`), "fixed:7/1d"},
		{tree("{key: a, rate_limit: {unit: second, requests_per_unit: 4294967295}}"), "fixed:1000000000/1s"},
		{tree("{key: a, rate_limit: {unit: second, requests_per_unit: 4294967295}}"), "the rate is lowered"},
		{tree("{key: a, rate_limit: {unit: minute, requests_per_unit: 4294967295}}"), "fixed:4294967295/1m"},
		{"---\n---\n{kind: Service, spec: {}}\n---\n" + configMap(entry+", statsd.yaml: 'mappings: []'"), "fixed:7/1d"},
		{"{kind: List, items: [" + configMap(entry) + "]}", "fixed:7/1d"},
		{configMap(entry + `, b: "{domian: d, descriptors: []}"`), `ConfigMap "m": entry "b": line 1: unknown key "domian"`},
		{configMap(entry) + "---\n" + tree(""), "has no kind"},
		{configMap("statsd.yaml: 'mappings: []'"), "no ConfigMap with a domain"},
		{"{kind: ConfigMap, binaryData: {a: YQ==}}", "binaryData is not read"},
		{many("key: k%d"), "more than 256 rules"},
		{many("key: k, value: v%d"), "v999 = ['fixed:7/1d']"},
	} {
		var document []byte
		var differences []string
		domains, err := Read([]byte(tc[0]))
		if err == nil {
			document, differences, err = Convert(domains)
		}
		if got := fmt.Sprint(err, string(document), differences); !strings.Contains(got, tc[1]) {
			t.Errorf("%.100s\ngot %.300s\nwant %s", tc[0], got, tc[1])
		}
	}
}
