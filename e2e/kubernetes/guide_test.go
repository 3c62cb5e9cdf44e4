//go:build linux && kubernetes

package kubernetes

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"
)

// block is a fenced block of docs/kubernetes*.md or shards.md, or of "On Kubernetes" in another page.
type block struct{ section, language, text string }

var guide = sync.OnceValues(func() (blocks []block, err error) {
	var pages string
	for _, name := range []string{"../deploy/discover/README.md", "../deploy/helm/README.md", "kubernetes.md", "kubernetes-volumes.md", "shards.md"} {
		page, err := os.ReadFile("../../docs/" + name)
		if err != nil {
			return nil, err
		}
		pages += string(page)
	}
	for _, name := range []string{"recovery.md", "upgrading.md"} { // other suites run their other sections
		page, err := os.ReadFile("../../docs/" + name)
		if err != nil {
			return nil, err
		}
		pages += regexp.MustCompile(`(?s)\n## On Kubernetes\n.*?(\n## |$)`).FindString(string(page))
	}
	fenced := regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")
	for _, section := range regexp.MustCompile(`(?m)^##+ `).Split(pages, -1) {
		title, _, _ := strings.Cut(section, "\n")
		for _, m := range fenced.FindAllStringSubmatch(section, -1) {
			blocks = append(blocks, block{title, m[1], m[2]})
		}
		// TestDeployPublish builds and pushes the image. Other commands must not hide from the tests.
		for _, line := range regexp.MustCompile(`(?m)^    \S.*`).FindAllString(fenced.ReplaceAllString(section, ""), -1) {
			if line != "    make dist-image" && !strings.HasPrefix(line, "    skopeo copy ") {
				return nil, fmt.Errorf("docs/kubernetes*.md has a command outside a fenced block: %s", line)
			}
		}
	}
	return blocks, nil
})

var usedBlocks sync.Map

// markUsed records the blocks that are, unchanged, part of a script that succeeded or of a file that was loaded.
func markUsed(text string) {
	blocks, _ := guide()
	for _, b := range blocks {
		if strings.Contains(text, b.text) {
			usedBlocks.Store(b, true)
		}
	}
}

// guideText returns the only block of a section that has this language and contains the words.
func guideText(section, language string, words ...string) (string, error) {
	blocks, err := guide()
	if err != nil {
		return "", err
	}
	var found []block
	for _, b := range blocks {
		if b.section == section && b.language == language && strings.Contains(b.text, strings.Join(words, " ")) {
			found = append(found, b)
		}
	}
	if len(found) != 1 {
		return "", fmt.Errorf("docs/kubernetes*.md has %d %s blocks with %q under %q", len(found), language, words, section)
	}
	return found[0].text, nil
}

// reportUnusedCommands returns the exit code of a run of all tests that left out part of the guide.
func reportUnusedCommands() (code int) {
	if flag.Lookup("test.run").Value.String()+flag.Lookup("test.skip").Value.String() != "" {
		return 0
	}
	blocks, _ := guide()
	for _, b := range blocks {
		if _, used := usedBlocks.Load(b); !used {
			fmt.Printf("FAIL: no test ran this block of docs/kubernetes*.md, under %q:\n%s", b.section, b.text)
			code = 1
		}
	}
	return code
}
