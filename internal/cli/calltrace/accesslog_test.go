package calltrace

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"limitd/internal/policy"
)

const (
	haproxyLine = `192.0.2.1:50001 [04/Mar/2026:10:00:00.000] web~ app/s1 0/0/1/2/+3 404 +120 - - ---- 1/1/0/0/0 0/0 `
	envoyStart  = `[2026-03-04T10:00:00.000Z] "PUT /a?q=1 HTTP/1.1" 404 - `
	caddyBehind = `{"ts":1,"request":{"remote_ip":"10.0.0.9","headers":{"X-Forwarded-For":["forged","192.0.2.1"]}}}`
	combined    = `10.0.0.9 - - [04/Mar/2026:10:00:00 +0000] "PUT /a?q=1 HTTP/1.1" 404 5 "-" "agent 198.51.100.1"`
)

// Each log has the request PUT /a?q=1 of 192.0.2.1 at 10:00 UTC, with status 404.
var proxyLogs = []struct{ name, text, column, warning string }{
	{"Caddy", `{"level":"info","ts":1772618399,"msg":"serving"}` + "\n" +
		`{"level":"info","ts":1772618400,"msg":"handled request","request":{"remote_ip":"10.0.0.9","client_ip":"192.0.2.1","method":"PUT","uri":"/a?q=1"},"user_id":"","status":404}`,
		"request.client_ip", "not requests: 1"},
	{"Traefik", `{"time":"2026-03-04T10:00:03Z","StartUTC":"2026-03-04T10:00:00Z","ClientAddr":"10.0.0.9:1","ClientHost":"192.0.2.1","ClientUsername":"-",` +
		`"RequestMethod":"PUT","RequestPath":"/a?q=1","RequestCount":7,"DownstreamStatus":404,"level":"info","msg":""}`, "ClientHost", ""},
	{"Istio JSON", `{"start_time":"2026-03-04T10:00:00.000Z","method":"PUT","path":"/a?q=1","response_code":404,"x_forwarded_for":null,"downstream_remote_address":"192.0.2.1:50001"}`,
		"downstream_remote_address", ""},
	{"Envoy Gateway", `{"start_time":"2026-03-04T10:00:00.000Z","method":"PUT","x-envoy-origin-path":"/a?q=1","response_code":404,"downstream_remote_address":"192.0.2.1:1"}`,
		"downstream_remote_address", ""},
	{"Cloudflare", `{"EdgeEndTimestamp":1772618401000000000,"EdgeStartTimestamp":1772618400000000000,"ClientIP":"192.0.2.1","ClientRequestMethod":"PUT",` +
		`"ClientRequestURI":"/a?q=1","EdgeResponseStatus":404}`, "ClientIP", "in ns"},
	{"CloudFront JSON", `{"date":"2026-03-04","time":"10:00:00","c-ip":"192.0.2.1","cs-method":"PUT","cs-uri-stem":"/a","sc-status":"404","x-forwarded-for":"-"}`, "c-ip", ""},
	{"CloudFront", "#Version: 1.0\n#Fields: date time x-edge-location c-ip cs-method cs-uri-stem sc-status cs(User-Agent) time-taken\n" +
		"2026-03-04\t10:00:00\tFRA6\t192.0.2.1\tPUT\t/a\t404\ta b\t0.1", "c-ip", ""},
	{"HAProxy", "Mar  4 09:59:59 lb haproxy[7]: Proxy web started.\nMar  4 10:00:00 lb haproxy[7]: " + haproxyLine + `"PUT /a?q=1 HTTP/1.1"`, "ip", "not requests: 1"},
	{"HAProxy with HTTP/2", haproxyLine + `{example.com} "PUT https://example.com/a?q=1 HTTP/2.0"`, "ip", "as UTC"},
	{"pasted from a web page", strings.ReplaceAll(haproxyLine, " ", "\u00a0") + `"PUT /a HTTP/1.1"`, "ip", ""},
	{"Envoy", envoyStart + `0 5 3 2 "192.0.2.1" "curl" "id" "example.com" "10.0.0.2:80"`, "forwarded_for", ""},
	{"Istio", "2026-03-04T09:59:59.000Z\tinfo\tready\n" + envoyStart + `via_upstream - "-" 0 5 3 2 "-" "curl" "id" "example.com" "10.0.0.2:80" ` +
		`inbound|80|| 127.0.0.6:4 10.0.0.2:80 192.0.2.1:50001 - default`, "ip", "not requests: 1"},
	{"ALB", `h2 2026-03-04T10:00:00.000000Z app/lb/1 192.0.2.1:2817 - -1 -1 -1 404 - 34 366 "PUT https://example.com:443/a?q=1 HTTP/2.0" "curl" - - arn "Root=1"`, "ip", ""},
	{"ELB", `2026-03-04T10:00:00.000000Z lb 192.0.2.1:2817 10.0.0.2:80 0.1 0.1 0.1 404 404 0 29 "PUT http://example.com:80/a?q=1 HTTP/1.1" "curl" - -`, "ip", ""},
}

func TestLogsOfProxies(t *testing.T) {
	for _, log := range proxyLogs {
		calls, warnings, err := readAll(strings.NewReader(log.text), Options{})
		if err != nil || len(calls) != 1 || calls[0].Key != "192.0.2.1" || calls[0].At != 1772618400e9 || calls[0].Cost != 1 ||
			!strings.Contains(warnings, fmt.Sprintf("each %q", log.column)) || !strings.Contains(warnings, log.warning) {
			t.Errorf("%s: %+v, %v\n%s", log.name, calls, err, warnings)
		}
		fields := []Field{{Name: "ip"}, {Name: "method"}, {Name: "path"}, {Name: "status"}, {Name: "user"}}
		calls, _, err = readAll(strings.NewReader(log.text), Options{Fields: fields})
		if err != nil || len(calls) != 1 || strings.Join(calls[0].Fields, " ") != "192.0.2.1 PUT /a 404 " {
			t.Errorf("%s as attributes: %+v, %v", log.name, calls, err)
		}
	}
}

func TestTheClientsAddress(t *testing.T) {
	forwarded := Options{Key: "forwarded_for"}
	for _, tc := range []struct {
		text          string
		opts          Options
		keys, warning string
	}{
		{combined + ` "192.0.2.1"`, Options{}, "10.0.0.9", `column "forwarded_for"`},
		{combined + ` "192.0.2.1"` + "\n" + combined + ` "-"`, forwarded, "192.0.2.1 10.0.0.9", ""},
		{combined + ` 0.003 "TLSv1.3" "forged, 2001:db8::1"`, forwarded, "2001:db8::/64", "--proxy-hops"},
		{combined + ` "forged, 192.0.2.1, 192.0.2.2"`, Options{Key: "forwarded_for", Hops: 2}, "192.0.2.1", ""},
		{combined + ` "192.0.2.1, 192.0.2.2"`, Options{Key: "forwarded_for", Hops: 3}, "192.0.2.1", ""},
		{combined + ` "forged, 192.0.2.1, 10.0.0.8"`, Options{Proxies: policy.Proxies{netip.MustParsePrefix("10.0.0.0/8")}}, "192.0.2.1", ""},
		{strings.Replace(combined, "10.0.0.9", "2001:db8::1", 1), Options{Gateway: new(false)}, "2001:db8::1", ""},
		{"Shop.example:443 " + combined, Options{Key: "host"}, "shop.example", ""},
		{strings.Replace(combined, "/a", "//%61/", 1), Options{Key: "path"}, "/a", ""},
		{caddyBehind, Options{}, "10.0.0.9", `column "forwarded_for"`},
		{caddyBehind, forwarded, "192.0.2.1", "--proxy-hops"},
		{haproxyLine + `{example.com|192.0.2.7} "GET / HTTP/1.1"`, forwarded, "192.0.2.7", ""},
		{`2001:db8::1:50001 [04/Mar/2026:10:00:00.000] tcp app/s1 0/0/5007 212 -- 0/0/0/0/3 0/0`, Options{}, "2001:db8::/64", ""},
		{"time,remote_addr\n1,[2001:db8::1]:443\n2,2001:db8::1:443", Options{}, "2001:db8::1 2001:db8::1:443", ""},
		{"time,key\n1,192.0.2.1:443", Options{}, "192.0.2.1:443", ""},
		{`{"ts":1,"user_id":"ann","ip":"a"}` + "\n" + `{"ts":2,"user_id":"","ip":"b"}`, Options{}, "a b", ""},
		{`{"ts":1,"user_id":"ann","ip":"a"}` + "\n" + `{"ts":2,"user_id":"","ip":"b"}`, Options{Key: "user_id"}, "ann ", "line 2 has no key"},
		{envoyStart + `0 5 3 2 "-" "curl" "id" "example.com" "10.0.0.2:80"`, Options{}, "", "line 1 has no key"},
	} {
		calls, warnings, err := readAll(strings.NewReader(tc.text), tc.opts)
		var keys []string
		for _, c := range calls {
			keys = append(keys, c.Key)
		}
		if err != nil || len(keys) == 0 || strings.Join(keys, " ") != tc.keys || !strings.Contains(warnings, tc.warning) {
			t.Errorf("%s: %q, %v, %q; want %q, %q", tc.text, keys, err, warnings, tc.keys, tc.warning)
		}
	}
}

func TestBadW3CLogs(t *testing.T) {
	checkRefused(t, "#Fields: c-ip\n192.0.2.1", Options{}, "no time column")
	checkRefused(t, "#Fields: date time c-ip\n2026-03-04 10:00:00", Options{}, ":2: 2 fields, but #Fields: names 3")
	checkRefused(t, "#Fields: date time\n#Fields: time date", Options{}, ":2: the fields change")
}
