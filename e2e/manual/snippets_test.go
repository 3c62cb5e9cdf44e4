//go:build e2e

package manual

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
	"limitd/internal/testutil/nettest"
	"limitd/internal/testutil/testenv"
)

// TestPagesRun runs each snippet of the pages against a cluster, by the languages and
// libraries that this machine has, and looks that it prints what the page says.
func TestPagesRun(t *testing.T) {
	t.Parallel()
	c := framework.StartPatientCluster(t, 3)

	var all []pages.Snippet
	for _, page := range []string{"clients.md", "clients-reference.md", "../examples/clients/README.md", "security.md"} {
		all = append(all, pages.Snippets(t, page)...)
	}
	node := &nettest.Lossy{To: c.Nodes[0].Addr, Mark: "user:42"}
	address := nettest.Start(t, node.Relay)
	proxy := pages.StartProxyCommand(t, "proxy --timeout 20s --addr "+address)
	ports := strings.NewReplacer("6380", framework.PortOf(proxy), "6381", framework.PortOf(address))
	for i := range all {
		all[i].Code = ports.Replace(all[i].Code)
	}
	buildGo(t, all)
	ran := map[string]int{}
	for _, s := range all {
		run := languages[s.Language]
		if run == nil {
			if s.Language != "redis" && s.Language != "properties" { // TestPagesAskACluster, and the Spring test of the libraries
				t.Errorf("docs/%s has a block of %q under %q, which no test runs", s.Page, s.Language, s.Heading)
			}
			continue
		}
		t.Run(s.Page+"/"+s.Heading+"/"+s.Language, func(t *testing.T) {
			want := strings.Join(s.ExpectedOutput(), "\n")
			if want == "" && s.Language != "toml" && s.Language != "haproxy" {
				t.Fatal("it prints nothing, so nothing is seen of it")
			}
			for _, cmd := range run(t, &s) {
				flush(c, c.Nodes[2])
				out, err := cmd.CombinedOutput()
				got := pages.Times.ReplaceAllString(strings.TrimSpace(string(out)), "T")
				if err != nil || want != "" && got != pages.Times.ReplaceAllString(want, "T") {
					t.Errorf("%v: %v\n%s\nprints\n%s\nwant\n%s", cmd.Args, err, s.Code, got, want)
				}
			}
			ran[s.Language]++
			if isCall(&s) {
				losesOne(t, c, &s, run(t, &s), node)
			}
		})
	}
	for language, least := range map[string]int{"python": 2, "go": 3, "toml": 1} {
		if ran[language] < least && (language != "python" || framework.FindPython() != "") {
			t.Errorf("%d snippets of %s ran, not %d", ran[language], language, least)
		}
	}
	t.Log("ran, by language: ", ran)
}

// isCall says that the snippet is how one of the clients makes its call.
func isCall(s *pages.Snippet) bool {
	return strings.Contains(s.Page, "clients") && strings.Contains(s.Code, "user:42")
}

// losesOne runs the snippet once more, and loses the reply to its call. It is charged once:
// a direct client does not send it again, and a client of limitd proxy still gets its answer.
func losesOne(t *testing.T, c *framework.Cluster, s *pages.Snippet, cmds []*exec.Cmd, p *nettest.Lossy) {
	for _, cmd := range cmds {
		flush(c, c.Nodes[2])
		p.Armed.Store(true)
		timer := time.AfterFunc(time.Minute, func() { cmd.Process.Kill() })
		out, err := cmd.CombinedOutput()
		if !timer.Stop() {
			t.Errorf("with a lost reply it does not end:\n%s", s.Code)
		}
		if p.Armed.Swap(false) {
			t.Errorf("no reply was lost:\n%s", s.Code)
		}
		if want := strings.Join(s.ExpectedOutput(), "\n"); s.Page == "clients.md" && strings.TrimSpace(string(out)) != want {
			t.Errorf("with a lost reply it prints\n%s\nwant\n%s", out, want)
		}
		used := 2*int64(16) - c.Nodes[2].Client.MustThrottle("user:42", 15, 16, 86400, 0)[2]
		v, peeked := c.Nodes[2].Client.Do(context.Background(), "RL.PEEK", "user:42", "16/1d").Int64Slice()
		if peeked != nil {
			t.Fatal(peeked)
		}
		if used -= v[2]; used != 1 {
			t.Errorf("a call whose reply was lost is charged %d times, with what the page sets:\n%s\n%s%v", used, s.Code, out, err)
		}
	}
}

// languages make the commands that run a snippet, one for each version of its library.
var languages = map[string]func(*testing.T, *pages.Snippet) []*exec.Cmd{
	"python": func(t *testing.T, s *pages.Snippet) []*exec.Cmd {
		return []*exec.Cmd{exec.Command(framework.NeedPython(t), "-c", s.Code)}
	},
	"go":     goProgram,
	"js":     jsProgram,
	"php":    phpProgram,
	"ruby":   interpreted("ruby", "redis", "%s", "-e", "require 'redis'"),
	"perl":   interpreted("perl", "Redis", "%s", "-e", "use Redis"),
	"lua":    interpreted("lua5.1", "redis", "%s", "-e", "require 'redis'"),
	"erlang": erlangProgram,
	"c":      cProgram,
	"toml": func(t *testing.T, s *pages.Snippet) []*exec.Cmd {
		return []*exec.Cmd{exec.Command(framework.Binary, "serve", "--check", "--config", framework.TempFile(t, "limitd.toml", s.Code))}
	},
	"haproxy": func(t *testing.T, s *pages.Snippet) []*exec.Cmd {
		return []*exec.Cmd{exec.Command(testenv.Program(t, "haproxy"), "-c", "-f", framework.TempFile(t, "haproxy.cfg", s.Code))}
	},
}

// interpreted makes a runner for an interpreter, which must pass the probe.
func interpreted(program, library, frame string, probe ...string) func(*testing.T, *pages.Snippet) []*exec.Cmd {
	return func(t *testing.T, s *pages.Snippet) []*exec.Cmd {
		path := testenv.Program(t, program)
		if probe != nil {
			if out, err := exec.Command(path, probe...).CombinedOutput(); err != nil {
				testenv.Missing(t, "%s has no library %s: %s", program, library, out)
			}
		}
		return []*exec.Cmd{exec.Command(path, framework.TempFile(t, "snippet", fmt.Sprintf(frame, s.Code)))}
	}
}

func erlangProgram(t *testing.T, s *pages.Snippet) []*exec.Cmd {
	const frame = "#!/usr/bin/env escript\nmain(_) ->\n%s"
	probe := framework.TempFile(t, "probe", fmt.Sprintf(frame, "eredis:module_info().\n"))
	return interpreted("escript", "eredis", frame, probe)(t, s)
}

func phpProgram(t *testing.T, s *pages.Snippet) []*exec.Cmd {
	php, frame := testenv.Program(t, "php"), "<?php\n%s"
	class := "Redis"
	if strings.Contains(s.Code, "Predis") {
		class, frame = "Predis\\Client", "<?php\n@include 'Predis/autoload.php';\n%s"
	}
	if exec.Command(php, framework.TempFile(t, "probe.php", fmt.Sprintf(frame, fmt.Sprintf("exit(class_exists('%s') ? 0 : 1);", class)))).Run() != nil {
		testenv.Missing(t, "PHP has no class %s", class)
	}
	return []*exec.Cmd{exec.Command(php, framework.TempFile(t, "snippet.php", fmt.Sprintf(frame, s.Code)))}
}

func cProgram(t *testing.T, s *pages.Snippet) []*exec.Cmd {
	source := framework.TempFile(t, "snippet.c", "#include <hiredis/hiredis.h>\n#include <stdio.h>\nint main(void) {\n"+s.Code+"}\n")
	bin := filepath.Join(t.TempDir(), "snippet")
	if out, err := exec.Command(testenv.Program(t, "cc"), "-Wall", "-o", bin, source, "-lhiredis").CombinedOutput(); err != nil {
		if strings.Contains(string(out), "hiredis.h: No such file") {
			testenv.Missing(t, "libhiredis-dev is missing")
		}
		t.Fatalf("%v\n%s", err, out)
	}
	return []*exec.Cmd{exec.Command(bin)}
}

// Where ./clients keeps the versions of the packages of Node.js.
var jsPackages = map[string][]string{
	"redis":                {"redis4", "redis6"},
	"ioredis":              {"ioredis5", "ioredis6"},
	"iovalkey":             {"iovalkey"},
	"@valkey/valkey-glide": {"@valkey/valkey-glide"},
}

func jsProgram(t *testing.T, s *pages.Snippet) (cmds []*exec.Cmd) {
	node := testenv.Program(t, "node")
	m := regexp.MustCompile(`from '(.*)'`).FindStringSubmatch(s.Code)
	if m == nil || jsPackages[m[1]] == nil {
		t.Fatalf("imports none of %v", jsPackages)
	}
	installed, _ := filepath.Abs("../clients/node/node_modules")
	for _, version := range jsPackages[m[1]] {
		if _, err := os.Stat(filepath.Join(installed, version)); err != nil {
			testenv.Missing(t, "%v (.ci/setup installs it)", err)
		}
		program := framework.TempFile(t, "snippet.mjs", s.Code+"\nprocess.exit(0);\n")
		link := filepath.Join(filepath.Dir(program), "node_modules", m[1])
		if err := os.MkdirAll(filepath.Dir(link), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(filepath.Join(installed, version), link); err != nil {
			t.Fatal(err)
		}
		cmds = append(cmds, exec.Command(node, program))
	}
	return cmds
}
