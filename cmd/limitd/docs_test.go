package main

import (
	"strings"
	"testing"

	"limitd/internal/testutil/testenv"
)

// TestLimitsDocument types the commands of docs/limits.md, one block after the other
// in the same place, and looks that they print what the page shows.
func TestLimitsDocument(t *testing.T) {
	t.Parallel()
	typeDocument(t, "../../docs/limits.md", 4)
	typeDocument(t, "../../docs/simulate.md", 2)
}

func typeDocument(t *testing.T, page string, least int) {
	text := testenv.ReadFile(t, page)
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
