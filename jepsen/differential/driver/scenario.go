package driver

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// Scenario is the lines of one case of resp/testdata/scripts, without the expected replies.
type Scenario []string

var expectedReply = regexp.MustCompile(` [-=]> .*?( ; |$)`)

// LoadScenarios reads the scripts of the repository at root. resp/script_test.go describes their format.
func LoadScenarios(root string) ([]Scenario, error) {
	files, _ := filepath.Glob(filepath.Join(root, "resp/testdata/scripts/*.txt"))
	if files == nil {
		return nil, fmt.Errorf("no scripts in %s", root)
	}
	var all []Scenario
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		for _, script := range strings.Split("\n"+string(text), "\n== ")[1:] {
			scenario, err := parseScenario(root, strings.Split(script, "\n")[1:])
			if err != nil {
				return nil, fmt.Errorf("%s: %w", file, err)
			}
			all = append(all, scenario)
		}
	}
	return all, nil
}

func parseScenario(root string, lines []string) (s Scenario, _ error) {
	document := ""
	for _, line := range lines {
		if text, ok := strings.CutPrefix(line, "|"); ok {
			document += text + "\n"
			continue
		}
		if example, ok := strings.CutPrefix(line, "use "); ok {
			text, err := os.ReadFile(filepath.Join(root, "examples/policies", example+".toml"))
			if err != nil {
				return nil, err
			}
			document, line = string(text), ""
		}
		if document != "" {
			quoted := strings.ReplaceAll(strconv.Quote(document), " ; ", ` \x3b `)
			s = append(s, "RL.POLICY SET "+quoted)
			document = ""
		}
		if line != "" && line[0] != '#' {
			s = append(s, expectedReply.ReplaceAllString(line, "$1"))
		}
	}
	return s, nil
}
