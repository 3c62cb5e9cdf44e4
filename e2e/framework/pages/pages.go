package pages

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/internal/fixture"
)

// ThrottleReplies finds the replies of CL.THROTTLE in the trace of a shell script that runs redis-cli.
func ThrottleReplies(out string) (replies []framework.ThrottleReply) {
	lines := strings.Split(out, "\n")
	for i, line := range lines {
		if !strings.Contains(line, "+ redis-cli") || !strings.Contains(line, "CL.THROTTLE") || i+5 >= len(lines) {
			continue
		}
		var r framework.ThrottleReply
		for j := range r {
			r[j], _ = strconv.ParseInt(lines[i+1+j], 10, 64)
		}
		replies = append(replies, r)
	}
	return replies
}

// Times matches output that differs between runs: timestamps in milliseconds, and remaining waits.
var Times = regexp.MustCompile(`\b1[0-9]{12}\b|\b(in|for) [0-9.]+ s\b`)

// Run is like [RunBlocks] for a page in docs, with the cluster's ports in place of the page's.
func Run(t *testing.T, c *framework.Cluster, page, bin string) (asked int) {
	framework.Eventually(t, 2*time.Minute, "no day ends during the page", func() bool { return time.Now().Unix()%86400 < 86400-60 })
	text, err := os.ReadFile("../../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	adapted := withPorts(c, string(text))
	if strings.Contains(adapted, "$ redis-cli -p 6380 ") {
		adapted = strings.ReplaceAll(adapted, "-p 6380 ", "-p "+framework.PortOf(StartProxy(t, c))+" ")
	}
	return RunBlocks(t, adapted, c.Nodes[0].Addr, bin)
}

// RunBlocks runs the commands in the redis blocks of text against address, with the directory bin
// first in PATH, and returns their number. Each must print what the block shows, where an ellipsis
// stands for any text.
func RunBlocks(t *testing.T, text, address, bin string) (asked int) {
	for block := range strings.SplitSeq(text, "\n```redis\n") {
		block, _, _ = strings.Cut(block, "\n```")
		if !strings.HasPrefix(block, "$ ") {
			continue
		}
		for step := range strings.SplitSeq(strings.TrimPrefix(block, "$ "), "\n$ ") {
			line, want, _ := strings.Cut(step, "\n")
			if input, rest, ok := strings.Cut(step, "\nEND\n"); ok {
				line, want = input+"\nEND", rest
			}
			cmd := exec.Command("sh", "-c", strings.ReplaceAll(line, "bin/limitd", framework.Binary))
			cmd.Dir = "../.."
			cmd.Env = append(os.Environ(), "LIMITD_ADDR="+address, "PATH="+bin+":"+os.Getenv("PATH"))
			out, err := cmd.CombinedOutput()
			got := Times.ReplaceAllString(strings.TrimSpace(strings.ReplaceAll(string(out), "\r", "")), "T")
			pattern := strings.ReplaceAll(regexp.QuoteMeta(Times.ReplaceAllString(want, "T")), "…", ".*")
			refused := strings.HasPrefix(want, "denied") || strings.HasPrefix(want, "standard input:")
			if (err != nil) != refused || !regexp.MustCompile("(?s)^"+pattern+"$").MatchString(got) {
				t.Errorf("$ %s\n%s\nwant\n%s\n%v", line, got, want, err)
			}
			asked++
		}
	}
	return asked
}

// withPorts puts the cluster's ports in the place of those that the pages name.
func withPorts(c *framework.Cluster, text string) string {
	return strings.NewReplacer("6381", framework.PortOf(c.Nodes[0].Addr), "6382", framework.PortOf(c.Nodes[1%len(c.Nodes)].Addr), "6383", framework.PortOf(c.Nodes[2%len(c.Nodes)].Addr)).Replace(text)
}

// StartProxy runs the limitd proxy of docs/clients.md in front of three nodes, and returns its address.
func StartProxy(t *testing.T, c *framework.Cluster) string {
	command := regexp.MustCompile(`(?m)^    bin/limitd (proxy .*)$`).FindStringSubmatch(framework.ReadText(t, "../../docs/clients.md"))[1]
	return StartProxyCommand(t, withPorts(c, command))
}

// StartProxyCommand runs limitd with the words of command on a free port, and returns the address once the
// proxy can resend.
func StartProxyCommand(t *testing.T, command string) string {
	addr, _ := fixture.StartProxy(t, strings.Fields(command)[1:]...)
	return addr
}

// Snippet is a fenced block of code. Comments after its print statements give the expected output.
type Snippet struct {
	Page, Heading, Language, Code string

	Program func(*testing.T) *exec.Cmd // runs a Go snippet; set by the test that compiles it
}

var (
	fence    = regexp.MustCompile("^```([a-z]*)$")
	printing = regexp.MustCompile(`print|Println|console\.log|echo |^p |io:format`)
	comment  = regexp.MustCompile(`.*[;)\]}.,] *(?://|#|--|%) (.*)$`)
)

// Snippets returns the fenced blocks of a page in docs, in order.
func Snippets(t *testing.T, page string) (found []Snippet) {
	text, err := os.ReadFile("../../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	var at Snippet
	var open bool
	for line := range strings.SplitSeq(string(text), "\n") {
		m := fence.FindStringSubmatch(line)
		switch {
		case open && line == "```":
			found, open = append(found, at), false
		case open:
			at.Code += line + "\n"
		case m != nil:
			open = true
			at.Page, at.Language, at.Code = page, m[1], ""
		case strings.HasPrefix(line, "#"):
			at.Heading = strings.TrimLeft(line, "# ")
		}
	}
	return found
}

// ExpectedOutput returns the lines that the snippet prints according to its comments.
func (s *Snippet) ExpectedOutput() (lines []string) {
	for line := range strings.Lines(s.Code) {
		if m := comment.FindStringSubmatch(strings.TrimSpace(line)); m != nil && printing.MatchString(line) {
			lines = append(lines, m[1])
		}
	}
	return lines
}
