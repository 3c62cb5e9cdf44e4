//go:build e2e

package e2e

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

	"limitd/internal/testutil/testenv"
)

// TestPagesRun runs each snippet of the pages against a cluster, by the languages and
// libraries that this machine has, and looks that it prints what the page says.
func TestPagesRun(t *testing.T) {
	t.Parallel()
	c := startPatientCluster(t, 3)

	var all []snippet
	for _, page := range []string{"clients.md", "clients-reference.md", "security.md", "migrate.md"} {
		all = append(all, snippets(t, page)...)
	}
	node := newLossy(t, c.nodes[0].resp, "user:42")
	proxy := launchProxyCommand(t, "proxy --timeout 20s --addr "+node.address)
	ports := strings.NewReplacer("6380", portOf(proxy), "6381", portOf(node.address))
	for i := range all {
		all[i].code = ports.Replace(all[i].code)
	}
	buildGo(t, all)
	ran := map[string]int{}
	for _, s := range all {
		run := languages[s.language]
		if run == nil {
			if s.language != "redis" && s.language != "properties" { // TestPagesAskACluster, and the Spring test of the libraries
				t.Errorf("docs/%s has a block of %q under %q, which no test runs", s.page, s.language, s.heading)
			}
			continue
		}
		t.Run(s.page+"/"+s.heading+"/"+s.language, func(t *testing.T) {
			want := strings.Join(s.prints(), "\n")
			if want == "" && s.language != "toml" && s.language != "haproxy" {
				t.Fatal("it prints nothing, so nothing is seen of it")
			}
			for _, cmd := range run(t, &s) {
				c.flush(c.nodes[2])
				out, err := cmd.CombinedOutput()
				got := atMS.ReplaceAllString(strings.TrimSpace(string(out)), "T")
				if err != nil || want != "" && got != atMS.ReplaceAllString(want, "T") {
					t.Errorf("%v: %v\n%s\nprints\n%s\nwant\n%s", cmd.Args, err, s.code, got, want)
				}
			}
			ran[s.language]++
			if s.isCall() {
				c.losesOne(t, &s, run(t, &s), node)
			}
		})
	}
	for language, least := range map[string]int{"python": 3, "go": 3, "toml": 1} {
		if ran[language] < least && (language != "python" || findPython() != "") {
			t.Errorf("%d snippets of %s ran, not %d", ran[language], language, least)
		}
	}
	t.Log("ran, by language: ", ran)
}

// isCall says that the snippet is how one of the clients makes its call.
func (s *snippet) isCall() bool {
	return strings.HasPrefix(s.page, "clients") && strings.Contains(s.code, "user:42")
}

// losesOne runs the snippet once more, and loses the reply to its call. It is charged once:
// a direct client does not send it again, and a client of limitd proxy still gets its answer.
func (c *cluster) losesOne(t *testing.T, s *snippet, cmds []*exec.Cmd, p *lossy) {
	for _, cmd := range cmds {
		c.flush(c.nodes[2])
		p.arm()
		timer := time.AfterFunc(time.Minute, func() { cmd.Process.Kill() })
		out, err := cmd.CombinedOutput()
		if !timer.Stop() {
			t.Errorf("with a lost reply it does not end:\n%s", s.code)
		}
		if !p.disarm() {
			t.Errorf("no reply was lost:\n%s", s.code)
		}
		if want := strings.Join(s.prints(), "\n"); s.page == "clients.md" && strings.TrimSpace(string(out)) != want {
			t.Errorf("with a lost reply it prints\n%s\nwant\n%s", out, want)
		}
		used := 2*int64(16) - c.nodes[2].r.mustThrottle("user:42", 15, 16, 86400, 0)[2]
		v, peeked := c.nodes[2].r.Do(context.Background(), "RL.PEEK", "user:42", "16/1d").Int64Slice()
		if peeked != nil {
			t.Fatal(peeked)
		}
		if used -= v[2]; used != 1 {
			t.Errorf("a call whose reply was lost is charged %d times, with what the page sets:\n%s\n%s%v", used, s.code, out, err)
		}
	}
}

// languages make the commands that run a snippet, one for each version of its library.
var languages = map[string]func(*testing.T, *snippet) []*exec.Cmd{
	"python": func(t *testing.T, s *snippet) []*exec.Cmd {
		return []*exec.Cmd{exec.Command(needPython(t), "-c", s.code)}
	},
	"go":     goProgram,
	"js":     jsProgram,
	"php":    phpProgram,
	"ruby":   interpreted("ruby", "redis", "%s", "-e", "require 'redis'"),
	"perl":   interpreted("perl", "Redis", "%s", "-e", "use Redis"),
	"lua":    interpreted("lua5.1", "redis", "%s", "-e", "require 'redis'"),
	"erlang": erlangProgram,
	"c":      cProgram,
	"toml": func(t *testing.T, s *snippet) []*exec.Cmd {
		return []*exec.Cmd{exec.Command(tools.limitd, "serve", "--check", "--config", file(t, "limitd.toml", s.code))}
	},
	"haproxy": func(t *testing.T, s *snippet) []*exec.Cmd {
		return []*exec.Cmd{exec.Command(testenv.Program(t, "haproxy"), "-c", "-f", file(t, "haproxy.cfg", s.code))}
	},
}

// interpreted makes a runner for an interpreter, which must pass the probe.
func interpreted(program, library, frame string, probe ...string) func(*testing.T, *snippet) []*exec.Cmd {
	return func(t *testing.T, s *snippet) []*exec.Cmd {
		path := testenv.Program(t, program)
		if probe != nil {
			if out, err := exec.Command(path, probe...).CombinedOutput(); err != nil {
				testenv.Missing(t, "%s has no library %s: %s", program, library, out)
			}
		}
		return []*exec.Cmd{exec.Command(path, file(t, "snippet", fmt.Sprintf(frame, s.code)))}
	}
}

func erlangProgram(t *testing.T, s *snippet) []*exec.Cmd {
	const frame = "#!/usr/bin/env escript\nmain(_) ->\n%s"
	probe := file(t, "probe", fmt.Sprintf(frame, "eredis:module_info().\n"))
	return interpreted("escript", "eredis", frame, probe)(t, s)
}

func phpProgram(t *testing.T, s *snippet) []*exec.Cmd {
	php, frame := testenv.Program(t, "php"), "<?php\n%s"
	class := "Redis"
	if strings.Contains(s.code, "Predis") {
		class, frame = "Predis\\Client", "<?php\n@include 'Predis/autoload.php';\n%s"
	}
	if exec.Command(php, file(t, "probe.php", fmt.Sprintf(frame, fmt.Sprintf("exit(class_exists('%s') ? 0 : 1);", class)))).Run() != nil {
		testenv.Missing(t, "PHP has no class %s", class)
	}
	return []*exec.Cmd{exec.Command(php, file(t, "snippet.php", fmt.Sprintf(frame, s.code)))}
}

func cProgram(t *testing.T, s *snippet) []*exec.Cmd {
	source := file(t, "snippet.c", "#include <hiredis/hiredis.h>\n#include <stdio.h>\nint main(void) {\n"+s.code+"}\n")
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

func jsProgram(t *testing.T, s *snippet) (cmds []*exec.Cmd) {
	node := testenv.Program(t, "node")
	m := regexp.MustCompile(`from '(.*)'`).FindStringSubmatch(s.code)
	if m == nil || jsPackages[m[1]] == nil {
		t.Fatalf("imports none of %v", jsPackages)
	}
	installed, _ := filepath.Abs("./clients/node/node_modules")
	for _, version := range jsPackages[m[1]] {
		if _, err := os.Stat(filepath.Join(installed, version)); err != nil {
			testenv.Missing(t, "%v (.ci/setup installs it)", err)
		}
		program := file(t, "snippet.mjs", s.code+"\nprocess.exit(0);\n")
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
