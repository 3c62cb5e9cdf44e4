//go:build deploy

package deploy

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/e2e/framework/netns"
	"limitd/internal/base/certs"
	"limitd/internal/testutil/testenv"
)

var deployHosts = []string{"n1.limitd.test", "n2.limitd.test", "n3.limitd.test"}

// beginGuide forgets the functions, variables and configuration that earlier pages have left, as
// if another operator took over, and runs the first section of the next page.
func (d *deployment) beginGuide() {
	d.shell("unset -f $(compgen -A function); unset hosts LIMITD_ADDR LIMITD_CACERT LIMITD_PASSWORD REDISCLI_AUTH; mv etc etc.before")
	d.section("Before you begin")
	d.shell("diff -r -x backup.env -x proxy.env etc.before etc; rm -r etc.before") // the package installs that file
}

// deployment is the operator's shell and the machines that it manages.
type deployment struct {
	*netns.LAN
	page     string // what has not been run yet
	bash     *framework.Process
	input    io.Writer
	steps    int
	password atomic.Value // of the load
}

func newDeployment(t *testing.T) *deployment {
	d := &deployment{LAN: netns.NewLAN(t)}
	for _, page := range []string{"deploy", "operate", "clocks", "sizing", "backup", "recovery"} {
		d.page += framework.ReadText(t, "../../docs/"+page+".md")
	}
	for _, program := range []string{"bash", "curl", "nginx", "dpkg", "openssl", "redis-cli", "runuser", "setpriv"} {
		testenv.Program(t, program)
	}
	for _, script := range []string{"ssh", "systemctl"} {
		d.Hub.WriteFile(script, framework.ReadText(t, "testdata/"+script))
	}
	d.Hub.Shell(`cp "$1" limitd.deb; dpkg-deb -x limitd.deb package`, distFile(t, ".deb"))
	d.Hub.WriteFile("admin.sh", framework.ReadText(t, "../../examples/admin.sh"))
	if err := os.CopyFS(d.Hub.Dir+"/gateways", os.DirFS("../../examples/gateways")); err != nil {
		t.Fatal(err)
	}
	for _, name := range deployHosts {
		d.machine(name)
	}
	// The shell is the first process of a PID namespace, so the nodes end with it.
	cmd := exec.Command("nsenter", d.Hub.NsenterArgs("unshare", "-p", "-f", "--kill-child", "bash", "-e", "-x", "-o", "pipefail")...)
	cmd.Env = []string{"LAN=" + d.Hub.Dir, fmt.Sprintf("PATH=%s:%[1]s/package/usr/bin:%s", d.Hub.Dir, os.Getenv("PATH"))}
	d.bash = &framework.Process{T: t, Name: "the shell", Cmd: cmd, Out: &framework.Output{}, Done: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = d.bash.Out, d.bash.Out
	var err error
	if d.input, err = cmd.StdinPipe(); err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		cmd.Wait()
		close(d.bash.Done)
	}()
	t.Cleanup(func() {
		d.bash.Kill()
		if t.Failed() {
			t.Log(framework.Tail(d.bash.Out.String(), 40))
		}
	})
	return d
}

// machine adds a host on which a package can be installed without changing the real system.
func (d *deployment) machine(name string) {
	h := d.Add(name)
	h.Shell(`mkdir layers; mount -t tmpfs tmpfs layers
for dir in etc usr var/lib var/log; do
	mkdir -m 755 -p layers/$dir/upper layers/$dir/work
	mount -t overlay overlay -o lowerdir=/$dir,upperdir=layers/$dir/upper,workdir=layers/$dir/work /$dir
done
cp --remove-destination resolv.conf /etc/resolv.conf; chmod 644 /etc/resolv.conf
mount -t tmpfs tmpfs /run`)
	d.Hub.WriteFile(name, h.PID)
	d.T.Cleanup(func() {
		if d.T.Failed() {
			log, _ := h.Run(nil, "tail", "-n", "25", "/var/lib/limitd.log")
			d.T.Logf("%s logged:\n%s", name, log)
		}
	})
}

func (d *deployment) shell(script string) {
	d.T.Helper()
	d.steps++
	fmt.Fprintf(d.input, ". %q < /dev/null\necho step %d done\n", d.Hub.WriteFile("step.sh", script), d.steps)
	d.bash.AwaitLog(fmt.Sprintf("\nstep %d done\n", d.steps))
}

// section runs the next section of the page.
func (d *deployment) section(title string) {
	d.T.Helper()
	for _, block := range d.blocks(title) {
		d.shell(block)
	}
}

// blocks returns the commands of the next section of the page, for the caller to run.
func (d *deployment) blocks(title string) []string {
	d.T.Helper()
	skipped, rest, _ := strings.Cut(d.page, "\n## "+title+"\n")
	body, _, _ := strings.Cut(rest, "\n## ")
	if len(shellBlocks(skipped)) > 0 || len(shellBlocks(body)) == 0 {
		d.T.Fatalf("%q is not the next section with commands", title)
	}
	d.page = rest[len(body):]
	return shellBlocks(body)
}

func (d *deployment) file(name string) string {
	return strings.TrimSpace(framework.ReadText(d.T, filepath.Join(d.Hub.Dir, name)))
}

func (d *deployment) dialTLS(ctx context.Context, network, address string) (net.Conn, error) {
	roots, err := certs.LoadPool(d.Hub.Dir + "/ca.crt")
	if err != nil {
		return nil, err
	}
	raw, err := d.Dial(ctx, network, address)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(address)
	conn := tls.Client(raw, &tls.Config{RootCAs: roots, ServerName: host})
	if err := conn.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return conn, nil
}

func (d *deployment) clients() (all []*redis.Client) {
	for _, host := range deployHosts {
		// Addr is a literal so that the library does not look the name up outside this network.
		c := redis.NewClient(&redis.Options{
			Addr: "127.0.0.1:1", Protocol: 2, MaxRetries: -1,
			Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
				return d.dialTLS(ctx, network, host+":6380")
			},
			CredentialsProvider: func() (string, string) { return "", d.password.Load().(string) },
		})
		d.T.Cleanup(func() { c.Close() })
		all = append(all, c)
	}
	return all
}

const deployLimit = "log:100000/1d" // gives nothing back during the test

func (d *deployment) wantUsed(key string, least, most int64) {
	d.T.Helper()
	for i, c := range d.clients() {
		framework.Eventually(d.T, time.Minute, deployHosts[i]+" to answer", func() bool {
			r, err := c.Do(d.T.Context(), "RL.TAKE", key, deployLimit, "COST", 0).Int64Slice()
			if err == nil && (r[1]-r[2] < least || r[1]-r[2] > most) {
				d.T.Fatalf("%s counts %d units of %s, want %d to %d", deployHosts[i], r[1]-r[2], key, least, most)
			}
			return err == nil
		})
	}
}

// skipTo drops the sections before a title, which another test runs.
func (d *deployment) skipTo(title string) {
	d.page = d.page[strings.Index(d.page, "\n## "+title+"\n"):]
}
