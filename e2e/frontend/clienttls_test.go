//go:build e2e

package frontend

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testcert"
)

// A node with TLS, client certificates and JSON logs is used, reloaded, backed up and joined.
func TestClientTLSAndReload(t *testing.T) {
	t.Parallel()
	dir, ports := t.TempDir(), framework.ReservePorts(t, 4)
	valid, expired := time.Now().Add(time.Hour), time.Now().Add(-time.Hour)
	ca, host := testcert.NewCA(dir, "ca"), framework.Addr(ports[0])
	server, app := ca.Issue("node", valid, "127.0.0.1"), ca.Issue("app", valid)
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const user = "[[user]]\nname='ops'\npasswords_file='pw'\ncommands=['limit','read','admin']\n"
	write("c.toml", user+"[log]\nlevel='debug'")
	write("pw", "s3cret1\n")
	env := strings.Fields("LIMITD_CONFIG=c.toml LIMITD_TLS_CERT=node.crt LIMITD_TLS_KEY=node.key LIMITD_TLS_CA=ca.crt LIMITD_TLS_CLIENT_CA=ca.crt LIMITD_LOG_FORMAT=json LIMITD_PORT=tcp://127.0.0.1:1")
	p := framework.LaunchProgram(t, framework.Binary, env, dir, "n1", "serve", "--node", "n1", "--listen", host, "--peer-listen", framework.Addr(ports[1]))
	logged := func(text string, times int) {
		t.Helper()
		framework.Eventually(t, time.Minute, text, func() bool { return strings.Count(p.Out.String(), text) >= times })
	}
	reload := func(text string) {
		t.Helper()
		before := strings.Count(p.Out.String(), text)
		p.Cmd.Process.Signal(syscall.SIGHUP)
		logged(text, before+1)
	}
	as := func(password string, c *testcert.Cert) string {
		return fmt.Sprintf(" --addr rediss://ops:%s@%s --cacert %s --cert %s --key %s", password, host, ca.CertFile, c.CertFile, c.KeyFile)
	}
	run := func(line string, wantCode int, want string) string {
		t.Helper()
		out, errs, code := framework.RunCLI(t, strings.Fields(line)...)
		if code != wantCode || !strings.Contains(out+errs, want) {
			t.Fatalf("%s: exit %d, want %d and %q\n%s%s", line, code, wantCode, want, out, errs)
		}
		return out
	}
	run("cluster wait"+as("s3cret1", app), 0, "caught up")
	const take = "take k log:9/1h"
	run(take+" --addr "+host, 2, host)
	run(take+" --addr rediss://"+host, 2, "unknown authority")
	run(take+as("s3cret1", app)+" --sni other", 2, "other")
	run(take+as("s3cret1", app)+" --cert= --key=", 2, host)
	run(take+as("s3cret1", ca.Issue("old", expired)), 2, host)
	run(take+as("s3cret1", testcert.NewCA(t.TempDir(), "ca").Issue("app", valid)), 2, host)
	run(take+as("s3cret1", app), 0, "8 of 9")

	trust := ca.Trust()
	trust.Certificates = []tls.Certificate{app.Certificate}
	pool := redis.NewClient(&redis.Options{Addr: host, TLSConfig: trust, Username: "ops", Password: "s3cret1", ReadTimeout: time.Minute})
	defer pool.Close()
	conns := []*redis.Conn{pool.Conn(), pool.Conn(), pool.Conn()}
	for i, c := range conns {
		if err := c.Do(t.Context(), "RL.SNAPSHOT", "OPEN").Err(); (err == nil) != (i < 2) {
			t.Errorf("download %d: %v", i, err)
		}
	}

	// One bad part keeps all of the old settings.
	write("pw", "s3cret2\ns3cret3\n")
	write("node.crt", framework.ReadText(t, server.CertFile)+"-----BEGIN CERTIFICATE-----\nMII")
	reload("not a complete PEM file")
	ca.Issue("node", expired, "127.0.0.1")
	reload("is valid only from")
	ca.Issue("node", valid, "127.0.0.1", "other")
	write("c.toml", "")
	reload("turning authentication off")
	run(take+as("s3cret2", app), 2, "WRONGPASS")
	logged("reloaded certificates", 1) // a renewed certificate needs no signal, and brings no password with it
	run("cluster wait"+as("s3cret1", app)+" --sni other", 0, "caught up")
	write("c.toml", user+"[log]\nlevel='warn'\n[limits]\nmax_ids=7")
	reload("reloaded configuration")
	logged(`"keys":["limits.max_ids"]`, 1)
	run(take+as("s3cret1", app), 2, "WRONGPASS")
	login := as("s3cret3", app)
	run(take+login+" --sni other", 0, "7 of 9")

	// The connection outlives its password. Closing the others frees their downloads.
	if err := conns[2].ClientKillByFilter(t.Context(), "USER", "ops").Err(); err != nil {
		t.Fatal(err)
	}
	framework.Eventually(t, time.Minute, "one connection", func() bool { return strings.Count(conns[2].ClientList(t.Context()).Val(), "\n") == 1 })
	run("snapshot save"+login, 0, "backups")
	write("piped", run("snapshot save --output -"+login, 0, ""))
	run("snapshot inspect --json "+dir+"/piped", 0, `"records": 1,`)
	openTerminal(t, framework.Binary, strings.Fields("snapshot save -o "+dir+"/file"+login)...).await("(100%)")
	if kept, _ := os.ReadDir(dir + "/limitd-data/backups"); len(kept) != 1 {
		t.Errorf("the node keeps %v", kept)
	}
	run("cluster calendar 5"+login, 0, "5")
	conns[2].TxPipelined(t.Context(), func(tx redis.Pipeliner) error { return tx.FlushAll(t.Context()).Err() })

	framework.LaunchProgram(t, framework.Binary, env, dir, "n2", "serve", "--node", "n2", "--data-dir", "n2", "--listen", framework.Addr(ports[2]), "--peer-listen", framework.Addr(ports[3]), "--join", host)
	run("cluster wait n2"+login, 0, "caught up")
	for _, action := range []string{"client kill", "snapshot save", "snapshot download", "cluster calendar", "flushall", "cluster join"} {
		logged(`"user":"ops","action":"`+action+`"`, 1)
	}
	logged(`"msg":"raft: `, 1)
	p.Kill()
	_, afterReload, _ := strings.Cut(p.Out.String(), `"action":"flushall"`)
	if strings.Contains(afterReload, `"DEBUG"`) {
		t.Error("the log level was not reloaded")
	}
	for line := range strings.Lines(p.Out.String()) {
		if !json.Valid([]byte(line)) || strings.Contains(line, "s3cret") {
			t.Errorf("log line %s", line)
		}
	}
}
