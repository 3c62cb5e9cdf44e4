package main

import (
	"bytes"
	"encoding/base64"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/internal/base/peertls"
	"limitd/internal/testutil/testcert"
	"limitd/internal/testutil/testenv"
)

// runWithEnv runs a command with no other LIMITD_ variables than env.
func runWithEnv(t *testing.T, line string, env ...string) (output string, code int) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(strings.ToUpper(name), "LIMITD_") {
			t.Setenv(name, "")
		}
	}
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		t.Setenv(name, value)
	}
	var out bytes.Buffer
	code = run(t.Context(), strings.Fields(line), &out, &out)
	return out.String(), code
}

const proxyThatCannotListen = "proxy --addr 127.0.0.1:1 --listen unix:"

func TestUnknownVariablesAreNamed(t *testing.T) {
	for _, c := range []struct {
		line, name, want string
		code             int
	}{
		{"serve --check", "LIMITD_CLUSTER_SECERT", "did_you_mean=LIMITD_CLUSTER_SECRET\n", exitOK},
		{"serve --check --listen 192.0.2.1:6380", "LIMITD_REQUIRE_PASS", "did_you_mean=LIMITD_REQUIREPASS\n", exitError},
		{"serve --check", "LIMITD_MAX_MEMORY", "did_you_mean=LIMITD_LIMITS_MAX_MEMORY\n", exitOK},
		{"serve --check", "limitd_data_dir", "did_you_mean=LIMITD_DATA_DIR\n", exitOK},
		{"serve --check", "LIMITD_COLOUR", "name=LIMITD_COLOUR\n", exitOK},
		{"serve --check", "LIMITD_HTTP_PORT", "name=LIMITD_HTTP_PORT", exitOK},
		{proxyThatCannotListen, "LIMITD_LISTEN", "did_you_mean=--listen\n", exitError},
		{"version", "LIMITD_CA_CERT", "did you mean LIMITD_CACERT?", exitOK},
	} {
		out, code := runWithEnv(t, c.line, c.name+"=s3cret")
		if code != c.code || !strings.Contains(out, c.want) || strings.Contains(out, "s3cret") {
			t.Errorf("%s with %s: code %d, want %q\n%s", c.line, c.name, code, c.want, out)
		}
	}
}

func TestExpectedVariablesAreQuiet(t *testing.T) {
	everywhere := strings.Fields(`LIMITD_PORT=tcp://127.0.0.1:1 LIMITD_SERVICE_HOST=x LIMITD_SERVICE_PORT=1 LIMITD_X_SERVICE_PORT_RESP=1
		LIMITD_X_PORT_6380_TCP=x LIMITD_PORT_6380_TCP_ADDR=x LIMITD_SNI=x LIMITD_TEST_X=1 LIMITD_EMPTY=`)
	everywhere = append(everywhere, regexp.MustCompile(`LIMITD_\w+=\S+`).FindAllString(testenv.ReadFile(t, "../../deploy/Dockerfile"), -1)...)
	file := testenv.TempFile(t, "[[user]]\nname='a'\npassword_env='LIMITD_APP'\ncommands=['read']")
	node := []string{"LIMITD_CONFIG=" + file, "LIMITD_APP=x", "LIMITD_FEATURE_LEVEL=6", "LIMITD_LIMITS_MAX_IDS=5"}
	for _, c := range []struct {
		line, want string
		env        []string
	}{
		{"serve --check", "is valid", node},
		{"version", version, node},
		{proxyThatCannotListen, "expected a path", nil},
	} {
		out, _ := runWithEnv(t, c.line, append(c.env, everywhere...)...)
		if !strings.Contains(out, c.want) || strings.Contains(out, "unknown") {
			t.Errorf("%s:\n%s", c.line, out)
		}
	}
}

func TestSecretsInVariablesAreCheckedAndNeverPrinted(t *testing.T) {
	secret := peertls.NewSecret()
	ca := testcert.NewCA(t.TempDir(), "ca")
	node := ca.Issue("node", time.Now().Add(time.Hour), "127.0.0.1")
	cert := testenv.ReadFile(t, node.CertFile)
	key := testenv.ReadFile(t, node.KeyFile)
	encoded := base64.StdEncoding.EncodeToString([]byte(key))
	remote := testenv.TempFile(t, "[[node]]\nid='n1'\nresp='192.0.2.1:6380'\npeer='192.0.2.1:7380'")
	const check = "serve --check"
	for _, c := range []struct {
		line, want string
		env        []string
	}{
		{check, "is valid", []string{"LIMITD_CLUSTER_SECRET=# a comment\r\n" + secret + "\r\n"}},
		{check, "LIMITD_CLUSTER_SECRET: line 1: a secret has 32 to", []string{"LIMITD_CLUSTER_SECRET=" + secret[:20]}},
		{check, "has no secret", []string{"LIMITD_CLUSTER_SECRET= "}},
		{check, "not commas", []string{"LIMITD_CLUSTER_SECRET=" + secret + "," + secret}},
		{check, "not commas", []string{"LIMITD_CLUSTER_SECRET=" + secret + ", " + secret}},
		{check, "is ignored, because LIMITD_CLUSTER_SECRET_FILE", []string{"LIMITD_CLUSTER_SECRET=x", "LIMITD_CLUSTER_SECRET_FILE=" + testenv.TempFile(t, secret)}},
		{check + " --config " + testenv.TempFile(t, "passwords_file='missing'\npeers.secret_file='missing'"), "is valid", []string{"LIMITD_CLUSTER_SECRET=" + secret, "LIMITD_PASSWORDS=x"}},
		{check, "LIMITD_PASSWORDS: expected 1 to 16", []string{"LIMITD_PASSWORDS=" + strings.Repeat(secret+"\n", 17)}},
		{"config check " + remote, "peers are not authenticated", nil},
		{"config check " + remote, "ok, 1 nodes", []string{"LIMITD_CLUSTER_SECRET=" + secret, "LIMITD_REQUIREPASS=x"}},
		{check, "expires soon", []string{"LIMITD_TLS_CERT=" + cert + key, "LIMITD_TLS_KEY=" + key}},
		{check, "does not match", []string{"LIMITD_TLS_CERT=" + ca.CertFile, "LIMITD_TLS_KEY=" + key}},
		{check, "line breaks", []string{"LIMITD_TLS_CERT=" + cert, "LIMITD_TLS_KEY=" + strings.ReplaceAll(key, "\n", `\n`)}},
		{check, "base64", []string{"LIMITD_TLS_CERT=" + cert, "LIMITD_TLS_KEY=" + encoded}},
		{check, "not a complete PEM", []string{"LIMITD_TLS_CERT=" + cert, "LIMITD_TLS_KEY=" + key[5:]}},
		{check, "holds no certificate", []string{"LIMITD_TLS_CA=" + key}},
		{check, "peer certificate", []string{"LIMITD_PEER_CA=" + cert, "LIMITD_PEER_CERT=" + key, "LIMITD_PEER_KEY=" + cert}},
		{check, "is valid", []string{"LIMITD_PEER_CA=" + testenv.ReadFile(t, ca.CertFile), "LIMITD_PEER_CERT=" + cert, "LIMITD_PEER_KEY=" + key}},
	} {
		out, _ := runWithEnv(t, c.line, c.env...)
		if !strings.Contains(out, c.want) {
			t.Errorf("%s: want %q\n%s", c.line, c.want, out)
		}
		for _, private := range []string{secret[:20], strings.Split(key, "\n")[1], encoded[:60]} {
			if strings.Contains(out, private) {
				t.Errorf("a secret is printed:\n%s", out)
			}
		}
	}
}
