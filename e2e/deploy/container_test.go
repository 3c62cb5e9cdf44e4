//go:build deploy

package deploy

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/internal/testutil/testenv"
)

// container imitates a container of the image: a host of the test network, with a root
// directory that holds only the released binary and the given files.
type container struct {
	*netns.Host
	main *framework.Process
	user string
	env  map[string]string
}

// dockerfile returns the arguments of an instruction in the image's last stage.
func dockerfile(t *testing.T, instruction string) []string {
	_, stage, _ := strings.Cut(framework.ReadText(t, "../../deploy/Dockerfile"), "FROM scratch")
	m := regexp.MustCompile(`(?m)^` + instruction + ` (.*)`).FindStringSubmatch(stage)
	if m == nil {
		t.Fatalf("the Dockerfile has no %s", instruction)
	}
	return strings.FieldsFunc(m[1], func(r rune) bool { return strings.ContainsRune(`[]", `, r) })
}

func newContainer(l *netns.LAN, name string) *container {
	c := &container{Host: l.Add(name), user: dockerfile(l.T, "USER")[0], env: map[string]string{}}
	for _, pair := range dockerfile(l.T, "ENV") {
		name, value, _ := strings.Cut(pair, "=")
		c.env[name] = value
	}
	c.Shell(`umask 022; mkdir -p root/usr/bin root/etc root/proc; tar -xzf "$1" -C root/usr/bin limitd
		cat resolv.conf >root/etc/resolv.conf; mount -t proc -o ro proc root/proc`, distFile(l.T, ".tar.gz"))
	return c
}

func (c *container) addFile(path, text string) {
	c.Shell(`umask 022; mkdir -p "root${1%/*}"; printf %s "$2" >"root$1"`, path, text)
}

func (c *container) addVolume(path, dir string) {
	c.Shell(`umask 022; mkdir -p "root$1" "$2"; chown $3 "$2"; mount --bind "$2" "root$1"`, path, dir, c.user)
}

func (c *container) command(argv ...string) []string {
	line := []string{"env", "-i", "PATH=/usr/sbin:/usr/bin"}
	for name, value := range c.env {
		line = append(line, name+"="+value)
	}
	return append(append(line, "chroot", "--userspec="+c.user, "root"), argv...)
}

// await repeats a command in the container until it succeeds and its output matches.
func (c *container) await(line, pattern string) {
	c.T.Helper()
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		out, err := c.Run(nil, c.command(strings.Fields(line)...)...)
		if err == nil && regexp.MustCompile(pattern).MatchString(out) {
			return
		}
		if time.Now().After(end) || !c.main.Running() {
			c.T.Fatalf("in %s: %s: %v, %.1000q; want %s", c.Name, line, err, out, pattern)
		}
	}
}

// charge makes the n-th charge of one key, and checks that all earlier ones count.
func (c *container) charge(n int) {
	c.T.Helper()
	c.await(fmt.Sprintf("limitd take k 100/365d --json --id call-%d", n), fmt.Sprintf(`"remaining": %d\b`, 100-n))
}

func TestDeployImage(t *testing.T) {
	t.Parallel()
	c := newContainer(netns.NewLAN(t), "single")
	c.addVolume(dockerfile(t, "VOLUME")[0], t.TempDir())
	c.env["LIMITD_REQUIREPASS"], c.env["LIMITD_PASSWORD"] = "pw", "pw"
	c.main = c.Start(nil, c.command(append(dockerfile(t, "ENTRYPOINT"), dockerfile(t, "CMD")...)...)...)
	c.await("limitd health --addr single:6380", "ready")
	c.charge(1)
}

// The nodes of the Compose file form a cluster, and the sidecar's application keeps counting when the leader is killed.
func TestDeployCompose(t *testing.T) {
	t.Parallel()
	l := netns.NewLAN(t)
	var file struct {
		Services map[string]struct {
			Command          []string
			Environment      map[string]string
			Secrets, Volumes []struct{ Source, Target string }
			Healthcheck      struct{ Test []string }
			NetworkMode      string `json:"network_mode"`
		}
	}
	text := framework.MustRun(t, "../../deploy", "docker-compose", "-f", "compose.yaml", "-f", "sidecar/compose.yaml", "config", "--format", "json")
	if err := json.Unmarshal([]byte(text), &file); err != nil || len(file.Services) != 5 {
		t.Fatalf("%v\n%s", err, text)
	}
	app, proxy := file.Services["app"], file.Services["proxy"]
	delete(file.Services, "app")
	delete(file.Services, "proxy")
	secret := func(name string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(name))) }
	volumes := t.TempDir()
	var all []*container
	for name, s := range file.Services {
		c := newContainer(l, name)
		maps.Copy(c.env, s.Environment)
		for _, file := range s.Secrets {
			c.addFile(file.Target, secret(file.Source))
		}
		for _, v := range s.Volumes {
			c.addVolume(v.Target, filepath.Join(volumes, v.Source))
		}
		c.main = c.Start(nil, c.command(append(dockerfile(t, "ENTRYPOINT"), s.Command...)...)...)
		all = append(all, c)
	}
	for i, c := range all {
		c.await(strings.Join(file.Services[c.Name].Healthcheck.Test[1:], " "), "ready")
		c.charge(i + 1)
	}

	// The application's image is not available, so its command runs this machine's redis-cli, in the proxy's network.
	if proxy.NetworkMode != "service:app" {
		t.Fatalf("the proxy has the network %q", proxy.NetworkMode)
	}
	sidecar := newContainer(l, "app")
	sidecar.main = sidecar.Start(nil, sidecar.command(append(dockerfile(t, "ENTRYPOINT"), proxy.Command...)...)...)
	sidecar.main.AwaitLog("proxying")
	password := sidecar.WriteFile("password", secret(app.Secrets[0].Source))
	script := strings.NewReplacer("$$", "$", app.Secrets[0].Target, password).Replace(app.Command[2])
	testenv.Program(t, "redis-cli")
	calls := sidecar.Start(nil, app.Command[0], app.Command[1], script)
	calls.AwaitLog("[0,1000,998,")
	leader := slices.IndexFunc(all, func(c *container) bool {
		out, _ := c.Run(nil, c.command("limitd", "cluster", "nodes")...)
		return regexp.MustCompile(`(?m)^` + c.Name + ` .* leader `).MatchString(out)
	})
	if leader < 0 {
		t.Fatal("no node leads")
	}
	all[leader].main.Kill()
	replies := strings.Count(calls.Out.String(), "\n") + 3
	framework.Eventually(t, time.Minute, "three more calls", func() bool { return strings.Count(calls.Out.String(), "\n") >= replies })
	for i, line := range strings.Split(calls.Out.String(), "\n")[:replies] {
		if want := fmt.Sprintf("[0,1000,%d,", 999-i); !strings.HasPrefix(line, want) {
			t.Errorf("call %d got %s, want %s", i, line, want)
		}
	}
}
