//go:build libraries

package libraries

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"limitd/e2e/framework"
	"limitd/internal/testutil/testenv"
)

const traefikRedisLimit = `
[http.routers.all]
rule = "PathPrefix('/')"
service = "ping@internal"
middlewares = ["limit"]
[http.middlewares.limit.rateLimit]
average = 3
burst = 3
period = "24h"
sourceCriterion.requestHeaderName = "Authorization"
redis.endpoints = [%q]
`

// traefikDriver runs Traefik's rate limit middleware, keyed on a bearer token of 1,200 bytes.
type traefikDriver struct{ url string }

func startTraefikDriver(t *testing.T, store string) traefikDriver {
	dir, listen := t.TempDir(), framework.Addr(framework.ReservePorts(t, 1)[0])
	file := filepath.Join(dir, "dynamic.toml")
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(fmt.Sprintf(traefikRedisLimit, store), "'", "`")), 0o600); err != nil {
		t.Fatal(err)
	}
	framework.LaunchProgram(t, testenv.Program(t, "traefik"), []string{"HOME=" + dir}, dir, "traefik", "--entrypoints.web.address="+listen,
		"--providers.file.filename="+file, "--ping.manualrouting", "--ping.entrypoint=web", "--global.checknewversion=false", "--global.sendanonymoususage=false")
	d := traefikDriver{"http://" + listen}
	framework.Eventually(t, time.Minute, "Traefik", func() bool { return d.Ask("", "hit", "ready") == "allow" })
	return d
}

func (traefikDriver) Names() []string { return []string{"Traefik"} }

func (d traefikDriver) Ask(_, operation, key string) string {
	if operation != "hit" {
		return "-"
	}
	request, _ := http.NewRequest("GET", d.url, nil)
	request.Header.Set("Authorization", "Bearer "+strings.Repeat("t", 1200-len(key))+key)
	response, err := (&http.Client{Timeout: time.Minute}).Do(request)
	if err != nil {
		return "error " + err.Error()
	}
	response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return "allow"
	case http.StatusTooManyRequests:
		return "deny"
	}
	return "error " + response.Status
}
