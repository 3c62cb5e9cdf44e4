//go:build deploy

package gateways

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

// ingressConfig puts the example's annotations into an imitation of the controller's template.
func ingressConfig(t *testing.T) string {
	text, objects := framework.ReadText(t, "testdata/ingress.conf"), yaml.NewDecoder(strings.NewReader(framework.ReadText(t, "../../examples/gateways/ingress-nginx.yaml")))
	var headers struct{ Data map[string]string }
	var ingress struct {
		Metadata struct{ Annotations map[string]string }
	}
	for _, object := range []any{&headers, &ingress} {
		if err := objects.Decode(object); err != nil {
			t.Fatal(err)
		}
	}
	lines := ""
	for name, value := range headers.Data {
		lines += fmt.Sprintf("proxy_set_header %s %q;\n", name, value)
	}
	text = strings.Replace(text, "{auth-proxy-set-headers}", lines, 1)
	for name, value := range ingress.Metadata.Annotations {
		text = strings.Replace(text, "{"+filepath.Base(name)+"}", value, 1)
	}
	return text
}

const gatewaySettings = `requirepass = "admin"
[[user]]
name = "gateway"
password = "change-me"
commands = ["limit"]
policies = ["web"]`

const gatewayRules = `
[[policy.web.rule]]
name = "quota"
when = { path = "/quota", method = "POST", host = "app.example" }
limits = "0/1h"
reason = "quota"
[[policy.web.rule]]
name = "budget"
when = { path = "/budget" }
limits = "0/1h"
budget = "b"`

// gateway is a real proxy with its file from examples/gateways.
type gateway struct {
	t          *testing.T
	name, addr string
	client     net.IP // each proxy is called from its own address
}

func startGateway(t *testing.T, name string, client net.IP, addresses ...string) *gateway {
	dir, ports := t.TempDir(), framework.ReservePorts(t, 2)
	edit := strings.NewReplacer(append(addresses, ":8080", fmt.Sprint(":", ports[0]), ":8081", fmt.Sprint(":", ports[1]))...)
	program, open := strings.CutSuffix(name, "-open")
	if name == "ingress" {
		program = "nginx"
	}
	file := map[string]string{"nginx": "nginx.conf", "caddy": "Caddyfile", "traefik": "traefik-dynamic.yaml", "envoy": "envoy-ext-authz.yaml"}[program]
	text := framework.ReadText(t, "../../examples/gateways/"+file)
	if name == "envoy" {
		return &gateway{t, name, startExtAuthz(t, text, edit), client}
	}
	if name == "ingress" {
		text = ingressConfig(t)
	}
	text = edit.Replace(text)
	var args []string
	switch program {
	case "nginx":
		if open {
			text = strings.Replace(text, "# error_page", "error_page", 1)
		}
		text = strings.Replace(text, "location / {", "location /redirected { try_files /none /app; }\nlocation / {", 1)
		text = "daemon off; master_process off; pid pid; events {} http { access_log off; client_body_temp_path body;\n" + text + "}"
		args = []string{"-p", dir, "-c", file, "-e", "stderr"}
	case "caddy":
		args = []string{"run", "--config", file}
	case "traefik":
		args = append(regexp.MustCompile(`--\S+=\S+`).FindAllString(text, -1), "--global.checknewversion=false", "--global.sendanonymoususage=false")
	}
	if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	framework.LaunchProgram(t, testenv.Program(t, program), []string{"HOME=" + dir, "XDG_CONFIG_HOME=" + dir, "XDG_DATA_HOME=" + dir}, dir, name, args...)
	framework.AwaitHTTP(t, "http://"+framework.Addr(ports[0])+"/assets/a", 200, "app")
	return &gateway{t, name, framework.Addr(ports[0]), client}
}

// send writes a request as it is given, with a body.
func (g *gateway) send(line string, headers ...string) (*http.Response, string) {
	g.t.Helper()
	conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: g.client}}).Dial("tcp", g.addr)
	if err != nil {
		g.t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(conn, "%s HTTP/1.1\r\n%s\r\n\r\nbody", line, strings.Join(append(headers, "Host: App.example", "Content-Length: 4"), "\r\n"))
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		g.t.Fatalf("%s: %.80s: %v", g.name, line, err)
	}
	body, _ := io.ReadAll(res.Body)
	return res, string(body)
}

func (g *gateway) wantDenied(status int, line string, headers ...string) {
	g.t.Helper()
	res, body := g.send(line, headers...)
	wait, _ := strconv.Atoi(res.Header.Get("Retry-After"))
	if res.StatusCode != status || wait < 1 || res.Header.Get("Cache-Control") != "no-store" {
		g.t.Errorf("%s: %s %q: got %s %v %s, want %d", g.name, line, headers, res.Status, res.Header, body, status)
	}
}
