package defect

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A hunk replaces consecutive lines of a file.
type hunk struct {
	file          string
	before, after []string
}

// parseDiff reads a unified diff. It ignores line numbers, so they may be left out.
func parseDiff(diff string) ([]hunk, error) {
	var hunks []hunk
	file, inHunk := "", false
	for line := range strings.SplitSeq(strings.TrimSpace(diff), "\n") {
		switch {
		case strings.HasPrefix(line, "diff "), strings.HasPrefix(line, "index "), strings.HasPrefix(line, "--- a/"):
			inHunk = false
		case strings.HasPrefix(line, "+++ b/"):
			file = strings.TrimPrefix(line, "+++ b/")
		case strings.HasPrefix(line, "@@") && file != "":
			hunks = append(hunks, hunk{file: file})
			inHunk = true
		case !inHunk:
			return nil, fmt.Errorf("the line %q is not in a hunk", line)
		default:
			if err := hunks[len(hunks)-1].add(line); err != nil {
				return nil, err
			}
		}
	}
	if slices.ContainsFunc(hunks, func(h hunk) bool { return slices.EqualFunc(h.before, h.after, sameLine) }) {
		return nil, errors.New("a hunk changes nothing")
	}
	if len(hunks) == 0 {
		return nil, errors.New("there is no hunk")
	}
	return hunks, nil
}

func (h *hunk) add(line string) error {
	if line == "" { // editors strip the space from an empty line of context
		line = " "
	}
	switch mark, text := line[0], line[1:]; mark {
	case ' ':
		h.before = append(h.before, text)
		h.after = append(h.after, text)
	case '-':
		h.before = append(h.before, text)
	case '+':
		h.after = append(h.after, text)
	default:
		return fmt.Errorf("the line %q must begin with a space, - or +", line)
	}
	return nil
}

// apply replaces the hunk's lines, which must occur exactly once in text.
func (h *hunk) apply(text string) (string, error) {
	lines, n := strings.Split(text, "\n"), len(h.before)
	var starts []int
	for i := 0; i+n <= len(lines); i++ {
		if slices.EqualFunc(lines[i:i+n], h.before, sameLine) {
			starts = append(starts, i)
		}
	}
	if len(starts) != 1 {
		return "", fmt.Errorf("%s has these lines %d times, want once; edit the patch to match the code:\n%s",
			h.file, len(starts), strings.Join(h.before, "\n"))
	}
	return strings.Join(slices.Replace(lines, starts[0], starts[0]+n, h.after...), "\n"), nil
}

// sameLine ignores indentation and alignment, which change with the surrounding code.
func sameLine(a, b string) bool {
	return slices.Equal(strings.Fields(a), strings.Fields(b))
}
