package driver

import (
	_ "embed"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

//go:embed grammar.txt
var grammarText string

// grammar makes random text from the rules of grammar.txt, which describes their syntax.
type grammar struct {
	rng    *rand.Rand
	rules  map[string][]string // each alternative as often as its weight
	recent map[string][]string // the latest expansions of each rule
}

// remembered is how many expansions of a rule can be repeated.
const remembered = 6

// newGrammar favours some alternatives at random, so that each seed stays with a few keys and features
// for long enough to combine them.
func newGrammar(rng *rand.Rand) *grammar {
	g := &grammar{rng: rng, rules: map[string][]string{}, recent: map[string][]string{}}
	var name string
	for line := range strings.Lines(strings.ReplaceAll(grammarText, "\\\n", "")) {
		text := strings.TrimSpace(line)
		if text == "" || text[0] == '#' {
			continue
		}
		alternatives := []string{text}
		if line[0] != '\t' {
			name, text, _ = strings.Cut(text, ":")
			alternatives = strings.Fields(text)
		}
		for _, alternative := range alternatives {
			weight, rest := leadingNumber(alternative, "*")
			weight *= pick(rng, 1, 1, 2, 8)
			g.rules[name] = append(g.rules[name], slices.Repeat([]string{strings.TrimSpace(rest)}, weight)...)
		}
	}
	return g
}

// leadingNumber splits a text that begins with a number and the marker. Without them the number is 1.
func leadingNumber(text, marker string) (int, string) {
	before, rest, found := strings.Cut(text, marker)
	n, err := strconv.Atoi(before)
	if !found || err != nil {
		return 1, text
	}
	return n, rest
}

func pick[T any](rng *rand.Rand, from ...T) T { return from[rng.IntN(len(from))] }

// expand replaces each <...> in a text.
func (g *grammar) expand(text string) string {
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(text, "<")
		b.WriteString(before)
		if !found {
			return b.String()
		}
		var choices []string
		choices, text = splitChoices(rest)
		if len(choices) > 1 {
			b.WriteString(g.expand(pick(g.rng, choices...)))
		} else {
			b.WriteString(g.reference(choices[0]))
		}
	}
}

// splitChoices takes the text after a "<", and splits it at each "|" up to the matching ">".
func splitChoices(text string) (choices []string, rest string) {
	depth, start := 0, 0
	for i, c := range text {
		switch {
		case c == '<':
			depth++
		case c == '>' && depth > 0:
			depth--
		case c == '>':
			return append(choices, text[start:i]), text[i+1:]
		case c == '|' && depth == 0:
			choices = append(choices, text[start:i])
			start = i + 1
		}
	}
	panic("grammar.txt: no > in " + text)
}

func (g *grammar) reference(name string) string {
	if below, err := strconv.Atoi(name); err == nil {
		return strconv.Itoa(g.rng.IntN(below))
	}
	name, repeats := strings.CutPrefix(name, "&")
	recent := g.recent[name]
	if repeats && recent != nil {
		return pick(g.rng, recent[len(recent)-1], pick(g.rng, recent...))
	}
	if g.rules[name] == nil {
		panic("grammar.txt: no rule " + name)
	}
	text := g.expand(pick(g.rng, g.rules[name]...))
	g.recent[name] = append(recent[max(0, len(recent)+1-remembered):], text)
	return text
}
