package policy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pelletier/go-toml/v2"
	"pgregory.net/rapid"
)

// sameAsLibrary matters for stored documents, which the library has read.
func sameAsLibrary(t rapid.TB, text string) {
	want := map[string]any{}
	refusal := toml.Unmarshal([]byte(text), &want)
	got, offset, err := readTOML([]byte(text))
	if (err == nil) != (refusal == nil) || offset < 0 || offset > len(text) || err == nil && fmt.Sprintf("%#v", got) != fmt.Sprintf("%#v", want) {
		t.Fatalf("%q:\n got %v, %v at %d\nwant %v, %v", text, got, err, offset, want, refusal)
	}
}

func FuzzReadTOML(f *testing.F) {
	files, _ := filepath.Glob("../../examples/policies/*.toml")
	for _, file := range files {
		text, _ := os.ReadFile(file)
		f.Add(string(text))
	}
	f.Add("a = [0x1f, 1_000, -0.5e3, inf, true, 1979-05-27 07:32:00Z, 07:32:00, 'x', \"\\u00e9\"]")
	f.Add("a = 99999999999999999999")
	f.Fuzz(func(t *testing.T, text string) { sameAsLibrary(t, text) })
}

func TestTablesAreDefinedAsInTheLibrary(t *testing.T) {
	const key = `[ab](\.[ab]){0,2}`
	line := rapid.StringMatching(`\[` + key + `\]|\[\[` + key + `\]\]|` + key + `=(1|\[\]|\[\{a=1\}\]|\{` + key + `=1,` + key + `=\{\}\})`)
	rapid.Check(t, func(t *rapid.T) {
		for _, lines := range rapid.SliceOfN(rapid.SliceOfN(line, 1, 5), 20, 20).Draw(t, "documents") {
			sameAsLibrary(t, strings.Join(lines, "\n"))
		}
	})
}

// BenchmarkParse shows whether the time per entry stays the same in a document ten times as large.
func BenchmarkParse(b *testing.B) {
	for _, shape := range []struct {
		name, head, entry string
		most              int
	}{
		{"tiers", "[[policy.p.rule]]\nname='r'\ntier_by='t'\n[policy.p.rule.tiers]\ndefault=[]\n", "t%d='100/1m'\n", 50_000},
		{"policies", "", "[[policy.p%d.rule]]\nname='r'\nby='u'\nlimits='1/1s'\n", 10_000},
		{"lists", "[policy]\n[lists]\n", "l%d=['a']\n", 100_000},
		{"entries", "policy.p={rule=[],exempt.u='@l'}\nlists.l=[", "'u%d',", 200_000},
		{"budget", "", "policy.p%d.rule=[{name='r',budget='b',limits='1/1s',mode='shadow'},{name='s',budget='b',limits='1/1s',mode='flag',replaces='r'}]\n", 10_000},
	} {
		for _, n := range []int{shape.most / 10, shape.most} {
			text := []byte(shape.head)
			for i := range n {
				text = fmt.Appendf(text, shape.entry, i)
			}
			if strings.HasSuffix(shape.head, "[") {
				text = append(text, ']')
			}
			b.Run(fmt.Sprint(shape.name, "/", n), func(b *testing.B) {
				for b.Loop() {
					if _, err := Parse(text); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
