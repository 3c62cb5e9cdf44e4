package pages

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"limitd/e2e/framework"
)

var (
	relativeLink = regexp.MustCompile(`\]\(([^):# ]*)(?:#([^)]*))?\)`)
	punctuation  = regexp.MustCompile(`[^\w -]`)
)

// Anchor returns the fragment by which a link names a heading.
func Anchor(heading string) string {
	return strings.ReplaceAll(strings.ToLower(punctuation.ReplaceAllString(strings.TrimLeft(heading, "# "), "")), " ", "-")
}

// Resolves reports whether a file exists, and has the heading of an anchor that is not empty.
func Resolves(t *testing.T, path, anchor string) bool {
	if _, err := os.Stat(path); err != nil || anchor == "" {
		return err == nil
	}
	for line := range strings.Lines(framework.ReadText(t, path)) {
		if strings.HasPrefix(line, "#") && Anchor(line) == anchor {
			return true
		}
	}
	return false
}

// CheckLinks fails the test for each relative link of the pages that leads nowhere.
func CheckLinks(t *testing.T, pages ...string) {
	for _, page := range pages {
		for _, m := range relativeLink.FindAllStringSubmatch(framework.ReadText(t, page), -1) {
			target := page
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(page), m[1])
			}
			if !Resolves(t, target, m[2]) {
				t.Errorf("%s: broken link %s", page, m[0])
			}
		}
	}
}
