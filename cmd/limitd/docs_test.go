package main

import (
	"regexp"
	"strings"
	"testing"
)

// TestLimitsDocument types the commands of docs/limits.md, one block after the other
// in the same place, and looks that they print what the page shows.
func TestLimitsDocument(t *testing.T) {
	t.Parallel()
	typeDocument(t, "../../docs/limits.md", 4)
	typeDocument(t, "../../docs/simulate.md", 2)
}

func typeDocument(t *testing.T, page string, least int) {
	text := readFile(t, page)
	const begin, end = "```console\n", "```\n"
	c := newConsole(t)
	var now strings.Builder
	blocks := 0
	for rest := text; rest != ""; blocks++ {
		before, block, ok := strings.Cut(rest, begin)
		now.WriteString(before)
		if !ok {
			break
		}
		block, rest, ok = strings.Cut(block, end)
		if !ok {
			t.Fatal("the last block has no end")
		}
		now.WriteString(begin + c.retype(block) + end)
	}
	if blocks < least {
		t.Errorf("%d blocks", blocks)
	}
	compare(t, page, text, now.String())
}

// Each verb is in the table of docs/cli.md, and no other.
func TestOperatorsPageHasEachVerb(t *testing.T) {
	_, table, _ := strings.Cut(readFile(t, "../../docs/cli.md"), "\n## Subcommands\n")
	table, _, _ = strings.Cut(table, "\n## ")
	verbs := map[string]bool{}
	for _, c := range newRoot().Commands() {
		verbs[c.Name()] = true
	}
	shown := map[string]bool{}
	for _, m := range regexp.MustCompile("`limitd ([a-z-]+)").FindAllStringSubmatch(table, -1) {
		if !verbs[m[1]] && m[1] != "completion" {
			t.Errorf("docs/cli.md has limitd %s, which does not exist", m[1])
		}
		shown[m[1]] = true
	}
	for verb := range verbs {
		if !shown[verb] {
			t.Errorf("docs/cli.md does not have limitd %s among its verbs", verb)
		}
	}
}
