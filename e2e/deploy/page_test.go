//go:build deploy

package deploy

import (
	"context"
	"crypto/tls"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/e2e/framework/pages"
	"limitd/internal/base/certs"
)

// TestDeployPage runs every command of the production pages, unchanged and in order.
func TestDeployPage(t *testing.T) {
	t.Parallel()
	d := newDeployment(t)
	d.section("Create the configuration")
	d.section("Start the cluster")
	d.section("Connect an application")
	d.machine("app.limitd.test")
	d.section("Run the proxy")
	d.machine("gw.limitd.test")
	d.section("Put a gateway in front")
	for _, want := range []string{`--user app RL.TAKE .*\n1\n100\n99\n`, `INCRBY user:8 .*\n(\+.*\n)*42\n`, `(HTTP/1.1 502 .*\n){5}HTTP/1.1 429 `} {
		if !regexp.MustCompile(want).MatchString(d.bash.Out.String()) {
			t.Errorf("the output lacks %s", want)
		}
	}
	d.shell("cp -r etc old")
	d.password.Store(d.file("etc/passwords"))
	load := d.startLoad("maintenance")

	d.beginGuide()
	load.progress()
	d.checkLoopsStop()
	load.progress()
	d.section("Restart and stop")
	load.progress()
	d.section("Install a new release")
	load.progress()
	d.section("Rotate the cluster secret")
	load.progress()
	d.section("Renew the certificate")
	load.progress()
	d.rotatePasswords()
	load.progress()
	t.Logf("rotations: %d admissions, %d retries", load.admitted.Load(), load.retries.Load())
	d.checkCredentials()

	d.shell("until limitd cluster transfer n3; do sleep 1; done; ssh root@n3.limitd.test systemctl kill -s KILL limitd")
	d.machine(deployHosts[2])
	d.section("Replace a node")
	load.progress()
	d.machine("n4.limitd.test")
	d.section("Add a node")
	load.progress()
	d.section("Remove a node")
	d.shell("test $(limitd cluster nodes --json | grep -c raft_id) = 3")
	d.section("Correct the date")
	d.section("Log stores")
	load.progress()
	total := load.stop()
	d.wantUsed("maintenance", total, total)

	load = d.startLoad("backup")
	load.progress()
	before := load.admitted.Load()
	d.shell("until limitd cluster transfer n1; do sleep 1; done") // so n1 has all of those
	d.beginGuide()
	d.section("Back up")
	d.skipTo("Schedule backups") // TestDeployBackupsInS3 runs the sections on S3
	d.section("Schedule backups")
	// The backup to restore is one that the unit takes while the first of its addresses is down.
	d.shell(`until limitd cluster transfer n2; do sleep 1; done
ssh root@n1.limitd.test 'systemctl stop limitd && echo BACKUP_KEEP=1 >> /etc/limitd/backup.env && systemctl start limitd-backup'
test $(ssh root@n1.limitd.test ls /var/lib/limitd-backup | wc -l) = 1
ssh root@n1.limitd.test 'cat /var/lib/limitd-backup/*-000002-*' > scheduled.snapshot
ssh root@n1.limitd.test systemctl start limitd
limitd cluster wait n1 n2 n3
mv scheduled.snapshot backup.snapshot`)
	after := load.admitted.Load() + int64(len(deployHosts)) // and one call in flight for each
	load.progress()
	all := load.stop()
	d.wantUsed("backup", all, all)
	d.section("Restore")
	d.wantUsed("maintenance", total, total)
	d.wantUsed("backup", before, after)

	// While n2 still leads, it would begin to replace an empty node, and then list only one missing voter.
	const loseTwoDisks = `until limitd cluster transfer n2; do sleep 1; done
for h in n1 n3; do ssh root@$h.limitd.test 'systemctl stop limitd && rm -r /var/lib/limitd/data'; done
while limitd cluster status --json --addr n2.limitd.test | grep '"role": "leader"'; do sleep 1; done
for h in n1 n3; do ssh root@$h.limitd.test systemctl start limitd; done`
	const charge = `limitd cluster wait n1 n2 n3
redis-cli --tls --cacert ca.crt -h n1.limitd.test -p 6380 CL.THROTTLE user:42 15 16 86400`
	d.shell("survivor=$(ssh root@n2.limitd.test cat /var/lib/limitd.pid)")
	d.shell(loseTwoDisks)
	d.shell("until limitd cluster recover; do sleep 2; done") // it refuses for 30 s
	d.skipTo("Recover")
	d.section("Recover")
	d.shell(charge)
	d.shell("ssh root@n2.limitd.test kill -0 $survivor")
	d.wantUsed("maintenance", total, total)

	d.shell(loseTwoDisks)
	d.section("If the survivor cannot run")
	d.shell(charge)
	d.wantUsed("maintenance", total, total)
	d.skipTo("If no node has survived") // e2e/kubernetes runs the section before it

	var left []int64
	for _, r := range pages.ThrottleReplies(d.bash.Out.String()) {
		left = append(left, r[2])
	}
	if fmt.Sprint(left) != "[15 14 13 12]" {
		t.Errorf("redis-cli saw %v units left", left)
	}
	if rest := shellBlocks(d.page); len(rest) > 0 {
		t.Errorf("these blocks were not run: %q", rest)
	}
	t.Logf("%d admissions before the backup, all restored", total)
}

// rotatePasswords overlaps the rotations of two users, and begins one twice. Its file lacks a final newline.
func (d *deployment) rotatePasswords() {
	app := d.blocks("Rotate a password")
	admin := func(block string) string { return strings.ReplaceAll(block, "app.passwords", "passwords") }
	old := d.file("etc/app.passwords")
	d.shell("truncate -s -1 etc/app.passwords")
	d.shell(app[0])
	given := d.file("new.app.passwords")
	d.shell(admin(app[0]))
	d.shell(app[0])
	d.wantLogin("app", old, true)
	d.wantLogin("app", given, true)
	d.shell(app[1])
	d.wantLogin("app", old, false)
	d.wantLogin("app", given, true)
	d.wantLogin("default", given, false)
	d.shell(fmt.Sprintf("if %s; then false; fi", strings.TrimSpace(app[1])))
	d.password.Store(d.file("new.passwords"))
	d.shell(admin(app[1]))
}

// wantLogin waits until every node accepts or refuses a password, because a reload takes a moment.
func (d *deployment) wantLogin(user, password string, accepted bool) {
	d.T.Helper()
	want := "WRONGPASS"
	if accepted {
		want = "OK"
	}
	for _, host := range deployHosts {
		framework.Eventually(d.T, 20*time.Second, fmt.Sprintf("%s to answer %s to %s", host, want, user), func() bool {
			out, _ := d.Hub.Run(nil, "redis-cli", "--tls", "--cacert", "ca.crt", "-h", host, "-p", "6380", "AUTH", user, password)
			return strings.HasPrefix(out, want)
		})
	}
}

// checkLoopsStop pastes the procedures that stop every node into a shell that goes on after an
// error, as an operator's does, while something is wrong.
func (d *deployment) checkLoopsStop() {
	d.shell(`cp etc/tls.crt good.crt; echo broken > etc/tls.crt
if reload; then false; fi
ssh root@n2.limitd.test cat /etc/limitd/tls.crt | cmp - good.crt
mv good.crt etc/tls.crt; reload`)
	// A password that no node has loaded does not lock the operator out.
	d.shell(`cp etc/passwords good.passwords; limitd secret new >> etc/passwords
connect; limitd cluster wait --timeout 10s
mv good.passwords etc/passwords`)
	d.checkOneNodeRefusesThePassword()
	mustFail := func(running string, titles ...string) {
		for _, title := range titles {
			_, body, _ := strings.Cut(d.page, "\n## "+title+"\n")
			d.shell(fmt.Sprintf(`pids() { for h in %s; do ssh root@$h.limitd.test 'kill -0 $(cat /var/lib/limitd.pid) && cat /var/lib/limitd.pid' || return; done; }
before=$(pids)
if . %q; then false; fi
test "$(pids)" = "$before"`, running, d.Hub.WriteFile("pasted.sh", shellBlocks(body)[0])))
		}
	}
	mustFail("n1 n2 n3", "Remove a node") // n4 is not a member
	mustFail("n1 n2 n3", "Restore")       // there is no backup

	// A release that refuses the configuration.
	d.shell(`mv limitd.deb good.deb
(umask 022; dpkg-deb -R good.deb strict; printf '#!/bin/sh\nexit 2\n' > strict/usr/bin/limitd; dpkg-deb -b strict limitd.deb)`)
	mustFail("n1 n2 n3", "Install a new release")
	d.shell(`if check n1.limitd.test; then false; fi; check n2.limitd.test
mv good.deb limitd.deb; ssh root@n1.limitd.test 'cat > limitd.deb && dpkg -i --force-confold limitd.deb' < limitd.deb`)

	d.shell(`limitd snapshot save --output backup.snapshot
ssh root@n3.limitd.test 'echo "[limitz]" >> /etc/limitd/limitd.toml'`)
	mustFail("n1 n2 n3", "Restart and stop", "Log stores", "Restore")

	d.shell(`push n3.limitd.test; rm backup.snapshot
limitd() { if [ "$2" = wait ]; then set -- "$@" --timeout 3s; fi; command limitd "$@"; }
ssh root@n3.limitd.test systemctl stop limitd`)
	d.shell("cp -r etc etc.good")
	mustFail("n1 n2", "Restart and stop", "Install a new release", "Log stores", "Rotate the cluster secret", "Rotate a password")
	d.shell(`diff -r etc.good etc; rm -r etc.good
if reload 2> reload.err; then false; fi
grep 'run reload again' reload.err`)
	d.shell("unset -f limitd; ssh root@n3.limitd.test systemctl start limitd; limitd cluster wait")

	// A node that passes the check and then does not start.
	d.shell(`limitd() { command limitd "$@" --timeout 10s; }
ssh root@n1.limitd.test chmod 0 /var/lib/limitd/data/LOCK`)
	mustFail("n2 n3", "Restart and stop")
	d.shell(`unset -f limitd
ssh root@n1.limitd.test 'chmod 600 /var/lib/limitd/data/LOCK && systemctl start limitd'; limitd cluster wait`)
}

// checkOneNodeRefusesThePassword waits until the node's delay for wrong passwords is at its longest.
// The commands must still report the refusal, and not a timeout.
func (d *deployment) checkOneNodeRefusesThePassword() {
	d.shell(`ssh root@n3.limitd.test 'limitd secret new > /etc/limitd/passwords && systemctl reload limitd'
if limitd cluster wait --timeout 6s 2> wait.err; then false; fi
cat wait.err; grep 'n3: .*WRONGPASS' wait.err
if limitd cluster status --addr n3.limitd.test,n3.limitd.test:6380 2> status.err; then false; fi
cat status.err; grep WRONGPASS status.err
if grep 'timed out waiting' status.err; then false; fi
reload; limitd cluster wait`)
}

// checkCredentials checks that every node has taken the new credentials and refuses the rest.
func (d *deployment) checkCredentials() {
	t, ctx := d.T, d.T.Context()
	renewed, err := certs.LoadPair(d.Hub.Dir+"/etc/tls.crt", d.Hub.Dir+"/etc/tls.key")
	if err != nil || d.file("etc/tls.crt") == d.file("old/tls.crt") {
		t.Fatalf("no new certificate: %v", err)
	}
	for _, host := range deployHosts {
		for _, port := range []string{":6380", ":8380"} {
			conn, err := d.dialTLS(ctx, "tcp", host+port)
			if err != nil {
				t.Fatal(err)
			}
			if !conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Equal(renewed.Leaf) {
				t.Errorf("%s%s serves the old certificate", host, port)
			}
			conn.Close()
		}
		for _, c := range []struct{ flags, want string }{
			{"--tls --cacert ca.crt", "NOAUTH"},
			{"--tls --cacert ca.crt -a " + d.file("old/passwords"), "WRONGPASS"},
			{"-a " + d.file("etc/passwords"), "ERR"},
		} {
			out, _ := d.Hub.Run(nil, strings.Fields("redis-cli -p 6380 -h "+host+" "+c.flags+" CL.THROTTLE user:42 15 16 86400")...)
			if !strings.Contains(strings.ToUpper(out), c.want) {
				t.Errorf("redis-cli %s printed %q, want %s", c.flags, out, c.want)
			}
		}
	}
	outsider := d.Add("n5.limitd.test")
	for flags, want := range map[string]string{
		"--peer-insecure": "peer TLS is required",
		"--cluster-secret-file " + d.Hub.Dir + "/old/cluster.secret": "does not match the cluster secret",
	} {
		p := outsider.Serve("--advertise n5.limitd.test --peers " + strings.Join(deployHosts, ",") + " " + flags)
		p.AwaitLog(want)
		p.Kill()
	}
	d.shell("test $(limitd cluster nodes --json | grep -c raft_id) = 3")
}

// deployLoad charges one key through every node. A failed call is repeated on the next node
// with the same ID, so the number of admissions is known exactly.
type deployLoad struct {
	t                 *testing.T
	admitted, retries atomic.Int64
	stopping          atomic.Bool
	workers           sync.WaitGroup
}

func (d *deployment) startLoad(key string) *deployLoad {
	l, clients := &deployLoad{t: d.T}, d.clients()
	ctx, cancel := context.WithTimeout(d.T.Context(), 5*time.Minute)
	d.T.Cleanup(func() { cancel(); l.stop() })
	for w := range clients {
		l.workers.Go(func() {
			for n := 0; n < 30000 && !l.stopping.Load(); n++ {
				for try := w; ctx.Err() == nil; try++ {
					time.Sleep(2 * time.Millisecond)
					if clients[try%len(clients)].Do(ctx, "RL.TAKE", key, deployLimit, "ID", fmt.Sprint(key, w, "-", n)).Err() == nil {
						l.admitted.Add(1)
						break
					}
					l.retries.Add(1)
				}
			}
		})
	}
	return l
}

func (l *deployLoad) progress() {
	l.t.Helper()
	goal := l.admitted.Load() + 100
	framework.Eventually(l.t, time.Minute, "100 more admissions", func() bool { return l.admitted.Load() >= goal })
}

func (l *deployLoad) stop() int64 {
	l.stopping.Store(true)
	l.workers.Wait()
	return l.admitted.Load()
}
