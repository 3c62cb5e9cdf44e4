package e2e

import (
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// shellBlocks are the blocks that a reader is to paste.
func shellBlocks(markdown string) []string {
	var blocks []string
	for {
		_, rest, ok := strings.Cut(markdown, "\n```sh\n")
		if !ok {
			return blocks
		}
		block, after, _ := strings.Cut(rest, "\n```")
		blocks, markdown = append(blocks, block), after
	}
}

// throttleReplies finds the replies of CL.THROTTLE in what redis-cli printed.
func throttleReplies(out string) (replies []reply) {
	lines := strings.Split(out, "\n")
	for i, line := range lines {
		if !strings.Contains(line, "+ redis-cli") || !strings.Contains(line, "CL.THROTTLE") || i+5 >= len(lines) {
			continue
		}
		var r reply
		for j := range r {
			r[j], _ = strconv.ParseInt(lines[i+1+j], 10, 64)
		}
		replies = append(replies, r)
	}
	return replies
}

// atMS is what a time of the cluster looks like, in ms, or a wait that is running out.
var atMS = regexp.MustCompile(`\b1[0-9]{12}\b|\b(in|for) [0-9.]+ s\b`)

// typePage types the blocks of a page that ask, and counts the commands.
func (c *cluster) typePage(t *testing.T, page, bin string) (asked int) {
	eventually(t, 2*time.Minute, "no day ends during the page", func() bool { return time.Now().Unix()%86400 < 86400-60 })
	text, err := os.ReadFile("../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	adapted := c.withPorts(string(text))
	if strings.Contains(adapted, "$ redis-cli -p 6380 ") {
		adapted = strings.ReplaceAll(adapted, "-p 6380 ", "-p "+portOf(c.startManualsProxy(t))+" ")
	}
	return typeBlocks(t, adapted, c.nodes[0].resp, bin)
}

// typeBlocks is typePage for some text and the node at an address. In the output of a command,
// an ellipsis stands for any text.
func typeBlocks(t *testing.T, text, address, bin string) (asked int) {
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
			cmd := exec.Command("sh", "-c", strings.ReplaceAll(line, "bin/limitd", tools.limitd))
			cmd.Dir = ".."
			cmd.Env = append(os.Environ(), "LIMITD_ADDR="+address, "PATH="+bin+":"+os.Getenv("PATH"))
			out, err := cmd.CombinedOutput()
			got := atMS.ReplaceAllString(strings.TrimSpace(strings.ReplaceAll(string(out), "\r", "")), "T")
			pattern := strings.ReplaceAll(regexp.QuoteMeta(atMS.ReplaceAllString(want, "T")), "…", ".*")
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
func (c *cluster) withPorts(text string) string {
	return strings.NewReplacer("6381", portOf(c.nodes[0].resp), "6382", portOf(c.nodes[1%len(c.nodes)].resp), "6383", portOf(c.nodes[2%len(c.nodes)].resp)).Replace(text)
}

// startManualsProxy runs the limitd proxy of docs/clients.md in front of three nodes, and returns its address.
func (c *cluster) startManualsProxy(t *testing.T) string {
	command := regexp.MustCompile(`(?m)^    bin/limitd (proxy .*)$`).FindStringSubmatch(readText(t, "../docs/clients.md"))[1]
	return launchProxyCommand(t, c.withPorts(command))
}

// launchProxyCommand runs limitd with the words of command on a free port, and returns the address once the
// proxy can resend.
func launchProxyCommand(t *testing.T, command string) string {
	ports := reservePorts(t, 2)
	launch(t, t.TempDir(), "proxy", append(strings.Fields(command), "--listen", addr(ports[0]), "--http-listen", addr(ports[1]))...)
	eventually(t, time.Minute, "the proxy can resend", func() bool {
		_, metrics := fetch("http://" + addr(ports[1]) + "/metrics")
		return strings.Contains(metrics, "\nlimitd_proxy_can_resend 1\n")
	})
	return addr(ports[0])
}

// snippet is a block of a page in a programming language. What it prints stands in
// comments behind what prints it.
type snippet struct {
	page, heading, language, code string

	program func(*testing.T) *exec.Cmd // of Go; nil: there is none
}

var (
	fence    = regexp.MustCompile("^```([a-z]*)$")
	printing = regexp.MustCompile(`print|Println|console\.log|echo |^p |io:format`)
	comment  = regexp.MustCompile(`.*[;)\]}.,] *(?://|#|--|%) (.*)$`)
)

// snippets are the blocks of a page in languages, in order.
func snippets(t *testing.T, page string) (found []snippet) {
	text, err := os.ReadFile("../docs/" + page)
	if err != nil {
		t.Fatal(err)
	}
	var at snippet
	var open bool
	for line := range strings.SplitSeq(string(text), "\n") {
		m := fence.FindStringSubmatch(line)
		switch {
		case open && line == "```":
			found, open = append(found, at), false
		case open:
			at.code += line + "\n"
		case m != nil:
			open = true
			at.page, at.language, at.code = page, m[1], ""
		case strings.HasPrefix(line, "#"):
			at.heading = strings.TrimLeft(line, "# ")
		}
	}
	return found
}

// prints is what the snippet says that it prints, line by line.
func (s *snippet) prints() (lines []string) {
	for line := range strings.Lines(s.code) {
		if m := comment.FindStringSubmatch(strings.TrimSpace(line)); m != nil && printing.MatchString(line) {
			lines = append(lines, m[1])
		}
	}
	return lines
}

const clusterPolicies = `
policy.api.rule = [
	{name = "user", by = "user", limits = "log:2/1d"},
	{name = "trial", by = "user", limits = "log:1/1d", mode = "shadow"},
]
policy.sms.rule = [{name = "spend", budget = "sms", limits = "log:10/1d", charge = "commit"}]
policy.open = {on_error = "open", rule = [{name = "all", limits = "log:1/1d"}]}
policy.local = {on_error = "local", rule = [{name = "all", limits = "log:6/1d"}]}
`
