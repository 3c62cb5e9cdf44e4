package calltrace

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

const dockerTime = "2026-03-04T10:00:05.120000000Z "

func jsonFile(text, stream string) string {
	return fmt.Sprintf(`{"log":%q,"stream":%q,"time":"2026-03-04T10:00:05.12Z"}`, text, stream)
}

var wrappers = map[string]func(line string) string{
	"docker logs":  func(line string) string { return line },
	"--timestamps": func(line string) string { return dockerTime + line },
	"compose":      func(line string) string { return "web-1  | " + line },
	"colours":      func(line string) string { return "\x1b[36mweb-1  | \x1b[0m" + dockerTime + line },
	"compose v1":   func(line string) string { return "\x1b[36mshop_web_1  |\x1b[0m " + line },
	"kubectl":      func(line string) string { return "[pod/web-5d9/proxy] " + dockerTime + line },
	"CRI":          func(line string) string { return "2026-03-04T11:00:05.12+01:00 stdout F " + line },
	"json-file":    func(line string) string { return jsonFile(line+"\r\n", "stdout") },
}

func TestContainerLogs(t *testing.T) {
	messages := []string{
		"/docker-entrypoint.sh: Configuration complete; ready for start up",
		`2026/03/04 10:00:00 [error] 29#29: *1 open() failed, client: 192.0.2.9, request: "GET /a HTTP/1.1"`,
		"[2026-03-04 10:00:00.000][1][info][main] starting main dispatch loop",
		`{"level":"error","ts":1,"logger":"http.log.error.log0","msg":"refused","request":{"remote_ip":"192.0.2.9","method":"GET"}}`,
		`{"level":"info","ts":1,"logger":"admin.api","msg":"received request","method":"POST","uri":"/load","remote_ip":"127.0.0.1"}`,
		`{"severity":"INFO","time":1,"message":"ready"}`,
		`{"event":"ready"}`,
	}
	for _, log := range proxyLogs {
		if strings.HasPrefix(log.text, "#") || strings.Contains(log.text, "\u00a0") {
			continue
		}
		request := log.text[strings.LastIndex(log.text, "\n")+1:]
		for name, wrap := range wrappers {
			var text strings.Builder
			for _, line := range slices.Concat(slices.Repeat(messages, 10), []string{request}, messages, []string{request}) {
				text.WriteString(wrap(line) + "\n")
			}
			calls, warnings, err := readAll(strings.NewReader(text.String()), Options{})
			if err != nil || len(calls) != 2 || calls[1].Key != "192.0.2.1" || calls[1].At != 1772618400e9 || calls[1].Line != 79 ||
				!strings.Contains(warnings, "not requests: 77; the first is line 1") {
				t.Errorf("%s in %s: %+v, %v\n%s", log.name, name, calls, err, warnings)
			}
		}
	}
}

func TestContainerDetails(t *testing.T) {
	long := strings.Replace(combined, "q=1", strings.Repeat("q", 20_000), 1)
	split := jsonFile(long[:16<<10], "stdout") + "\n" + jsonFile("a message\n", "stderr") + "\n" + jsonFile(long[16<<10:]+"\n", "stdout")
	for _, tc := range []struct{ text, keys, warning string }{
		{jsonFile(combined+"\n", "stdout") + "\n" + split, "10.0.0.9 10.0.0.9", "not requests: 1; the first is line 3"},
		{"Attaching to web-1\nweb-1 | " + combined + "\nweb-2 | " + combined, "10.0.0.9 10.0.0.9", "not requests: 1"},
		{"web-1 | " + combined + "\napp-1 | " + combined, "10.0.0.9 10.0.0.9", `both "web" and "app" log requests`},
		{"app-1 | starting\napp-1 | " + `{"ts":1,"key":"a"}`, "a", "not requests: 1"},
		{"key | time\nweb-1 | 5", "web-1", ""},
		{`{"ts":1,"key":"a","log":"x"}`, "a", ""},
	} {
		calls, warnings, err := readAll(strings.NewReader(tc.text), Options{})
		var keys []string
		for _, c := range calls {
			keys = append(keys, c.Key)
		}
		if err != nil || strings.Join(keys, " ") != tc.keys || !strings.Contains(warnings, tc.warning) || strings.Contains(warnings, "both") != strings.Contains(tc.warning, "both") {
			t.Errorf("%.200s: %q, %v, %q", tc.text, keys, err, warnings)
		}
	}
	checkRefused(t, jsonFile("ready\n", "stdout"), Options{}, "no request of a known format")
	endless := strings.Repeat(jsonFile(long, "stdout")+"\n", 60)
	checkRefused(t, jsonFile(combined+"\n", "stdout")+"\n"+endless, Options{}, "the line is longer")
	checkRefused(t, caddyBehind+"\n"+caddyBehind[:40], Options{}, ":2: expected one JSON object")
}
