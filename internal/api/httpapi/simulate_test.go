package httpapi

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/internal/cli/calltrace"
	"limitd/internal/cli/explain"
	"limitd/internal/policy"
)

// Every log format has what the first two policies use. Only some have the header of the third.
const comparedPolicies = `
[policy.plain]
request_query = { key = "api_key" }
request_headers = { agent = "User-Agent" }
exempt = { path = "/health" }
rule = [
  { name = "shop", when = { host = "shop.example", method = "POST" }, by = "ip", limits = "2/1m" },
  { name = "page", by = ["host", "path"], limits = "log:4/1m" },
  { name = "key", by = "key", missing = "skip", limits = "3/1m" },
  { name = "agent", by = ["agent", "method"], missing = "shared", limits = "fixed:7/1m" },
]
[policy.typed]
attributes = { ip = "ip", path = "path" }
request_query = { key = "api_key" }
rule = [
  { name = "login", when = { path = "/login" }, by = "ip", limits = "1/1m" },
  { name = "net", by = "ip.net", limits = "log:12/1m" },
  { name = "watch", by = "key", limits = "1/1m", mode = "shadow" },
]
[policy.token]
request_headers = { user = "Authorization" }
rule = [{ name = "user", by = "user", limits = "8/1m" }, { name = "ip", by = "ip", limits = "5/1m" }]
`

// loggedRequest is what a proxy receives. forwarded is the X-Forwarded-For that its peer has sent.
type loggedRequest struct {
	at                                        time.Time
	peer, forwarded, method, host, uri, agent string
	logins                                    []string
}

func randomRequest(rng *rand.Rand) loggedRequest {
	one := func(of ...string) string { return of[rng.IntN(len(of))] }
	client := one("192.0.2.1", "192.0.2.2", "::ffff:192.0.2.1", "198.51.100.7", "2001:db8::1", "2001:DB8::2", "2001:db8:0:1::1")
	q := loggedRequest{
		peer: client, method: one("GET", "POST", "POST", "post"), agent: one("", "curl/8.5.0", `a "b" \ é`),
		host: one("shop.example", "shop.example:443", "SHOP.example.", "api.example:8443", "[2001:db8::5]:443"),
		uri: one("/", "/login", "/login/", "//login", "/./%6cogin", "/health", "/caf%C3%A9", "/café", "/a%2520b", "/a%20b", "/a/../login", "/%zz") +
			one("", "", "?x=/../", "?api_key=a+b", "?x=1&api_key=a%20b", "?api_key=c&pad="+strings.Repeat("p", 5000), "?api_key=c&api_key=d", "?API_KEY=c"),
		logins: [][]string{nil, {"Bearer k"}, {"bearer  k"}, {"k"}, {"Basic j"}, {"Basic j"}, {"Bearer k", "Bearer j"}}[rng.IntN(7)],
	}
	switch rng.IntN(4) {
	case 0:
		q.forwarded = "203.0.113.9" // forged
	case 1:
		q.peer, q.forwarded = "10.0.0.9", one("", "203.0.113.9, ")+client
	case 2:
		q.peer, q.forwarded = "10.0.0.9", client+", 10.0.0.8"
	}
	return q
}

func jsonLine(object map[string]any) string {
	line, _ := json.Marshal(object)
	return string(line)
}

func dashIfEmpty(text string) string {
	if text == "" {
		return "-"
	}
	return text
}

var nginxEscapes = strings.NewReplacer(`"`, `\x22`, `\`, `\x5C`, "é", `\xC3\xA9`)

// requestLoggers write a request as a proxy logs it.
var requestLoggers = map[string]func(q loggedRequest) string{
	"nginx": func(q loggedRequest) string {
		return fmt.Sprintf(`%s %s - - [%s] "%s %s HTTP/1.1" 200 1 "-" "%s" "%s"`, q.host, q.peer, q.at.Format("02/Jan/2006:15:04:05 -0700"),
			q.method, nginxEscapes.Replace(q.uri), nginxEscapes.Replace(dashIfEmpty(q.agent)), dashIfEmpty(q.forwarded))
	},
	"Istio": func(q loggedRequest) string {
		return fmt.Sprintf(`[%s] "%s %s HTTP/1.1" 200 - via_upstream - "-" 0 5 3 2 "%s" %q "id" "%s" "10.1.0.2:80" inbound|80|| 127.0.0.6:4 10.1.0.2:80 %s - default`,
			q.at.Format(time.RFC3339), q.method, q.uri, dashIfEmpty(q.forwarded), dashIfEmpty(q.agent), q.host, netip.AddrPortFrom(netip.MustParseAddr(q.peer), 4000))
	},
	"Traefik": func(q loggedRequest) string {
		return jsonLine(map[string]any{
			"StartUTC": q.at, "ClientHost": q.peer, "RequestMethod": q.method, "RequestHost": q.host, "RequestPath": q.uri,
			"request_User-Agent": q.agent, "request_X-Forwarded-For": q.forwarded, "level": "info", "msg": "",
		})
	},
	"Caddy": func(q loggedRequest) string {
		headers := http.Header{"Authorization": q.logins, "User-Agent": {q.agent}}
		if q.forwarded != "" {
			headers["X-Forwarded-For"] = strings.Split(q.forwarded, ", ")
		}
		request := map[string]any{"remote_ip": q.peer, "method": q.method, "host": q.host, "uri": q.uri, "headers": headers}
		entry := map[string]any{"level": "error", "ts": q.at.Unix(), "logger": "http.log.error.log0", "msg": "refused", "request": request, "user_id": "x"}
		failure := jsonLine(entry)
		entry["logger"] = "http.log.access.log0"
		return failure + "\n" + jsonLine(entry)
	},
}

// containerLoggers write a line as a container runtime passes it on.
var containerLoggers = []func(line string) string{
	func(line string) string { return line },
	func(line string) string { return "web-1  | 2027-03-01T12:00:00.000000000Z " + line },
	func(line string) string { return jsonLine(map[string]any{"log": line + "\n", "stream": "stdout"}) },
}

var (
	gatewayDenial   = regexp.MustCompile(`"scope":"(\w+)"`)
	simulatedAnswer = regexp.MustCompile(`(?m)^line \d+ at .*?: (allowed|exempt|invalid|denied by \w+)`)
)

func askGateway(a *apiFixture, name string, q loggedRequest) string {
	headers := []string{
		"X-Forwarded-For: " + q.forwarded + ", " + q.peer, "X-Forwarded-Method: " + q.method,
		"X-Forwarded-Host: " + q.host, "X-Forwarded-Uri: " + q.uri, "User-Agent: " + q.agent,
	}
	for _, login := range q.logins {
		headers = append(headers, "Authorization: "+login)
	}
	x := a.send("GET /v1/auth/"+name, "", headers...)
	if rule := gatewayDenial.FindStringSubmatch(x.text); x.status == http.StatusTooManyRequests && rule != nil {
		return "denied by " + rule[1]
	}
	return map[int]string{http.StatusOK: "allowed", http.StatusBadRequest: "invalid"}[x.status]
}

func simulateLog(t *testing.T, name, log string, proxies policy.Proxies) (answers []string) {
	doc, err := policy.Parse([]byte(comparedPolicies))
	if err != nil {
		t.Fatal(err)
	}
	replay, err := explain.NewPolicyReplay(explain.PolicyOptions{Text: []byte(comparedPolicies), Document: doc, Name: name, Warn: func(string) {}})
	if err != nil {
		t.Fatal(err)
	}
	trace, err := calltrace.NewReader("log", strings.NewReader(log), calltrace.Options{Fields: replay.Fields(), Query: replay.UsesQuery(), Proxies: proxies})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := replay.Run(&out, trace, true); err != nil {
		t.Fatal(err)
	}
	for _, m := range simulatedAnswer.FindAllStringSubmatch(out.String(), -1) {
		answers = append(answers, strings.Replace(m[1], "exempt", "allowed", 1))
	}
	return answers
}

func TestSimulateAnswersAsForwardAuthDoes(t *testing.T) {
	a := newAPI(t, comparedPolicies)
	a.cfg.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}
	for seed, tc := range []struct {
		policy, formats string
		kinds           int // of answers: allowed, invalid, and each enforced rule
	}{{"plain", "nginx Istio Traefik Caddy", 6}, {"typed", "Traefik Caddy nginx Istio", 4}, {"token", "Caddy", 4}} {
		rng := rand.New(rand.NewPCG(uint64(seed), 0))
		var requests []loggedRequest
		var want []string
		kinds := map[string]int{}
		for range 400 {
			a.Advance(time.Duration(rng.IntN(4)/3) * time.Second * 4)
			q := randomRequest(rng)
			q.at = time.Unix(0, a.Now()).UTC()
			answer := askGateway(a, tc.policy, q)
			requests, want = append(requests, q), append(want, answer)
			kinds[answer]++
		}
		if len(kinds) != tc.kinds || kinds[""] > 0 {
			t.Errorf("%s: the gateway's answers are %v", tc.policy, kinds)
		}
		for n, format := range strings.Fields(tc.formats) {
			var log strings.Builder
			for _, q := range requests {
				for line := range strings.SplitSeq("2027/03/01 12:00:00 [notice] 1#1: a message\n"+requestLoggers[format](q), "\n") {
					log.WriteString(containerLoggers[n%len(containerLoggers)](line) + "\n")
				}
			}
			got := simulateLog(t, tc.policy, log.String(), a.proxies())
			if len(got) != len(want) {
				t.Fatalf("%s from %s: %d answers, want %d", tc.policy, format, len(got), len(want))
			}
			for i := range want {
				if got[i] != want[i] {
					t.Errorf("%s from %s, request %d: %s, but the gateway says %s\n%.600s", tc.policy, format, i, got[i], want[i], requestLoggers[format](requests[i]))
					break
				}
			}
		}
	}
}
