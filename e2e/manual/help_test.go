//go:build e2e

package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/internal/testutil/testenv"
)

// The scenarios in testdata/help run the examples of the help texts word for word. Each has a private
// network, because examples name default ports and other hosts. A line is one of these:
//
//	COMMAND              must succeed
//	until COMMAND        is repeated until it succeeds
//	start NAME: COMMAND  runs in the background, and on the host NAME if that ends in .example
//	await NAME: TEXT     waits until what was started has printed TEXT
//	stop|kill|wait NAME  ends what was started, or waits for its end
//	name NAME HOST ...   points a DNS name at hosts
var helpStep = regexp.MustCompile(`(?m)^(?:(until|start|await|stop|kill|wait|name) )?(?:([\w.]+): )?([^#\n].*)`)

// helpPrelude defines the reader's own programs and variables.
const helpPrelude = `set -o pipefail
systemctl() { :; }; send-the-code() { :; }; send-the-mail() { :; }; call-the-model() { :; }
if [ -f id ]; then ID=$(<id); fi
if [ -f password ]; then export LIMITD_PASSWORD_FILE=password; fi
`

func TestHelpExamplesRun(t *testing.T) {
	t.Parallel()
	files, _ := filepath.Glob("testdata/help/*.txt")
	inScenario := map[string]bool{}
	for _, file := range files {
		steps := helpStep.FindAllStringSubmatch(framework.ReadText(t, file), -1)
		for _, step := range steps {
			inScenario[step[3]] = true
		}
		if testing.Short() && filepath.Base(file) != "first.txt" {
			continue
		}
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			s := newHelpScenario(t)
			for _, step := range steps {
				s.do(step[1], step[2], step[3])
			}
		})
	}

	examples := helpExamples(t)
	if len(examples) < 100 {
		t.Errorf("found only %d examples", len(examples))
	}
	for _, example := range examples {
		if !inScenario[example] {
			t.Errorf("no scenario in testdata/help runs: %s", example)
		}
	}
}

func TestHelpBeginsWithTheWaysToRun(t *testing.T) {
	help, _, _ := framework.RunCLI(t, "--help")
	first := regexp.MustCompile(`Examples:\n(.+\n)+\nRun limitd:\n  local .*\n  serve .*\n  proxy `)
	if !first.MatchString(help) || strings.Contains(help, "idle") {
		t.Error(help)
	}
}

// helpExamples returns the examples of a command and its subcommands, without their comments.
func helpExamples(t *testing.T, command ...string) (all []string) {
	help, _, _ := framework.RunCLI(t, append(command, "--help")...)
	_, help, _ = strings.Cut(help, "\nUsage:\n")
	section := "Usage:"
	for line := range strings.SplitSeq(help, "\n") {
		text, _, _ := strings.Cut(line, " # ")
		text = strings.TrimSpace(text)
		switch {
		case text == "":
		case line[0] != ' ':
			section = text
		case section == "Examples:":
			all = append(all, text)
		case section != "Usage:" && section != "Aliases:" && !strings.HasSuffix(section, "Flags:"):
			all = append(all, helpExamples(t, append(command, strings.Fields(text)[0])...)...)
		}
	}
	return all
}

type helpScenario struct {
	t       *testing.T
	lan     *netns.LAN
	env     []string
	hosts   map[string]*netns.Host
	started map[string]*framework.Process
}

func newHelpScenario(t *testing.T) *helpScenario {
	for _, program := range []string{"bash", "jq", "openssl", "redis-cli", "redis-server"} {
		testenv.Program(t, program)
	}
	bin := t.TempDir()
	if err := os.Symlink(framework.Binary, filepath.Join(bin, "limitd")); err != nil {
		t.Fatal(err)
	}
	lan := netns.NewLAN(t)
	lan.Hub.WriteFile("cluster.toml", framework.ReadText(t, "../../cluster.example.toml"))
	lan.Hub.WriteFile("search.toml", framework.ReadText(t, "../../examples/policies/05-search.toml"))
	lan.Hub.WriteFile("policies.toml", framework.ReadText(t, "testdata/help/policies.toml"))
	return &helpScenario{
		t: t, lan: lan, env: []string{"PATH=" + bin + ":" + os.Getenv("PATH")},
		hosts: map[string]*netns.Host{}, started: map[string]*framework.Process{},
	}
}

// host returns the machine with a short name such as n1, and adds it if need be.
func (s *helpScenario) host(name string) *netns.Host {
	if s.hosts[name] == nil {
		s.hosts[name] = s.lan.Add(name + ".example")
		s.lan.Names.Store(name, s.hosts[name].IP)
	}
	return s.hosts[name]
}

func (s *helpScenario) do(verb, name, text string) {
	words := strings.Fields(text)
	switch verb {
	case "":
		s.run(text, 0)
	case "until":
		s.run(text, 2*time.Minute)
	case "start":
		h := s.lan.Hub
		if short, remote := strings.CutSuffix(name, ".example"); remote {
			h = s.host(short)
			h.Shell(`cp "$1"/* .`, s.lan.Hub.Dir)
		}
		s.started[name] = h.Start(s.env, "bash", "-c", "exec "+text)
	case "await":
		s.started[name].AwaitLog(text)
	case "name":
		var addresses []string
		for _, host := range words[1:] {
			addresses = append(addresses, s.host(host).IP)
		}
		s.lan.Names.Store(words[0], strings.Join(addresses, " "))
	case "stop":
		s.started[text].Terminate()
	case "wait":
		if code := s.started[text].Wait(time.Minute); code != 0 {
			s.t.Fatalf("%s exited with %d", text, code)
		}
	case "kill":
		for _, each := range words {
			if !s.started[each].Running() {
				s.t.Fatalf("%s has exited by itself", each)
			}
			s.started[each].Kill()
		}
	}
}

func (s *helpScenario) run(command string, patience time.Duration) {
	for end := time.Now().Add(patience); ; time.Sleep(200 * time.Millisecond) {
		out, err := s.lan.Hub.Run(s.env, "bash", "-c", helpPrelude+command)
		if err == nil {
			return
		}
		if time.Now().After(end) {
			s.t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
}
