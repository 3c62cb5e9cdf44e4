//go:build e2e || race

package manual

import (
	"bufio"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
	"limitd/internal/testutil/testenv"
	"limitd/limiter"
)

// The commands of the pages for users that ask a cluster answer what the page says, but
// for times that have passed meanwhile.
func TestPagesAskACluster(t *testing.T) {
	t.Parallel()
	c := framework.StartPatientCluster(t, 3)
	bin := t.TempDir()
	if err := os.Symlink(testenv.Program(t, "redis-cli"), filepath.Join(bin, "redis-cli")); err != nil {
		t.Fatal(err)
	}
	for page, least := range map[string]int{"commands.md": 10, "clients.md": 2, "idempotency.md": 6, "libraries.md": 3, "data.md": 5, "holds.md": 7, "leases.md": 4, "policies.md": 12} {
		t.Run(page, func(t *testing.T) {
			flush(c, c.Nodes[0])
			if asked := pages.Run(t, c, page, bin); asked < least {
				t.Errorf("docs/%s asks a cluster %d times, not %d", page, asked, least)
			}
		})
	}
}

// A reader follows the guides in order on one cluster, so none may undo or disturb another.
func TestPagesOnCallersAskANode(t *testing.T) {
	t.Parallel()
	c := framework.StartPatientCluster(t, 1)
	bin := filepath.Dir(testenv.Program(t, "redis-cli"))
	for _, guide := range []struct {
		page  string
		least int
	}{{"logins.md", 7}, {"billing.md", 6}, {"corrections.md", 9}, {"llm.md", 6}, {"bans.md", 5}, {"events.md", 4}, {"policies.md", 12}, {"holds.md", 12}} {
		if asked := pages.Run(t, c, guide.page, bin); asked < guide.least {
			t.Errorf("docs/%s asks a cluster %d times, not %d", guide.page, asked, guide.least)
		}
	}

	diff := exec.Command(framework.Binary, "policy", "diff", "--addr", c.Nodes[0].Addr, "billing.toml",
		"policies/01-login.toml", "policies/10-llm.toml", "policies/02-otp.toml", "policies/05-search.toml")
	diff.Dir = "../../examples"
	if out, err := diff.Output(); err != nil || string(out) != "no changes\n" {
		t.Errorf("the cluster does not have the policies of all guides: %v\n%s", err, out)
	}
}

// docs/errors.md has each error that says what became of a call, and what the wire
// refuses, word for word.
func TestErrorReferenceIsComplete(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/errors.md")
	if err != nil {
		t.Fatal(err)
	}
	for s := limiter.TryAgain; s.Code() != "err" || s.Error() != "ERR unknown status"; s++ {
		words := strings.Fields(s.Error())
		if want := words[0]; want == "ERR" {
			want = strings.TrimSuffix(strings.Join(words[:3], " "), ";") // ERR and what it is about
			if !strings.Contains(string(page), "`-"+want) {
				t.Errorf("docs/errors.md has no `-%s`", want)
			}
		} else if !regexp.MustCompile("`-" + want + "[ `]").Match(page) {
			t.Errorf("docs/errors.md has no `-%s …`", want)
		}
	}

	dir, ports := t.TempDir(), framework.ReservePorts(t, 2)
	framework.StartSingle(t, dir, ports)
	framework.AwaitReady(t, framework.Addr(ports[0]))
	key := strings.Repeat("k", 9000)
	for _, sent := range []string{
		"*131073\r\n",
		"*1\r\n$65537\r\n",
		"*50\r\n" + strings.Repeat("$65536\r\n"+strings.Repeat("x", 65536)+"\r\n", 49),
		"CL.THROTTLE " + key + " 1 1 1\r\nQUIT\r\n",
	} {
		conn, err := net.DialTimeout("tcp", framework.Addr(ports[0]), 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		conn.SetDeadline(time.Now().Add(10 * time.Second))
		conn.Write([]byte(sent)) // may fail behind what is refused
		answer, _ := bufio.NewReader(conn).ReadString('\n')
		conn.Close()
		if answer = strings.TrimSpace(answer); !strings.HasPrefix(answer, "-ERR ") || !strings.Contains(string(page), answer) {
			t.Errorf("%.40q is answered %q, which docs/errors.md does not have", sent, answer)
		}
	}
}
