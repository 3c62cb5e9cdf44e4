package httpapi

import (
	"encoding/base64"
	"strings"
	"testing"

	"limitd/internal/api/upstash"
	"limitd/internal/auth"
	"limitd/resp"
)

const anyToken = "Authorization: Bearer anything"

func newUpstash(t *testing.T, limits resp.Config) *apiFixture {
	a := newAPI(t, "")
	cfg := a.cfg
	cfg.Upstash = &upstash.Handler{RESP: resp.NewFrontEnd(limits, cfg.Service), MaxBody: 1 << 20}
	a.Server = New(cfg)
	return a
}

// upstashSteps sends each route and body, and expects the status and the text.
type upstashSteps []struct {
	route, body string
	status      int
	text        string
}

func (steps upstashSteps) run(a *apiFixture, headers ...string) {
	a.t.Helper()
	for _, step := range steps {
		a.send(step.route, step.body, headers...).want(step.status, step.text)
	}
}

func TestUpstashCommands(t *testing.T) {
	a := newUpstash(t, resp.Config{})
	upstashSteps{
		{"/upstash", `["SET", "n", 9007199254740993, "EX", 100]`, 200, `{"result":"OK"}`},
		{"/upstash/", "\uFEFF" + `["incr", "n"]`, 200, `{"result":9007199254740994}`},
		{"GET /upstash/ttl/n", "", 200, `{"result":100}`},
		{"PUT /upstash/set/a%2Fb?EX=7&NX", "x\xffy", 200, `{"result":"OK"}`},
		{"/upstash/mset/../dots/empty/", "", 200, `{"result":"OK"}`},
		{"GET /upstash/mget/a%2Fb/none/../empty", "", 200, "{\"result\":[\"x\uFFFDy\",null,\"dots\",\"\"]}"},
		{"/upstash", `["TTL", "a/b"]`, 200, `{"result":7}`},
		{"/upstash", `["ECHO", "\ud800"]`, 200, "{\"result\":\"\uFFFD\"}"},
		{"/upstash", `["LPOP", "none", 2]`, 200, `{"result":null}`},
		{"/upstash", `["EVAL", "#!lua flags=allow-key-locking\nreturn {1, {ARGV[1]}, {}}", 0, true]`, 200, `{"result":[1,["true"],[]]}`},
		{"/upstash/cl.throttle/t/15/30/60", "", 200, `{"result":[0,16,15,-1,2]}`},
		{"/upstash/incr/empty", "", 400, `{"error":"ERR value is not an integer or out of range"}`},
		{"/upstash/evalsha/" + strings.Repeat("0", 40) + "/0", "", 400, `{"error":"NOSCRIPT`},
		{"/upstash/pipeline", `[["INCR","p"],["SELECT",1],["GET"],[],["POST"],["INCR","p"]]`, 200,
			`[{"result":1},{"error":"ERR SELECT needs a connection and is not available over HTTP; use a Redis client"},` +
				`{"error":"ERR wrong number of arguments for 'get' command"},{"error":"ERR the command is empty"},` +
				`{"error":"ERR unknown command 'POST', with args beginning with: "},{"result":2}]`},
		{"/upstash/multi-exec", `[["INCR","p"],["LPOP","p"],["PING"]]`, 200,
			`[{"result":3},{"error":"WRONGTYPE Operation against a key holding the wrong kind of value"},{"result":"PONG"}]`},
		{"/upstash/multi-exec", `[["INCR","p"],["GET"]]`, 400, `{"error":"EXECABORT Transaction discarded because of command 2: ERR wrong number`},
		{"/upstash/multi-exec", `[["INCR","p"],["EXEC"],["INCR","p"]]`, 400, `command 2: ERR EXEC needs a connection`},
		{"/upstash/pipeline", `[["INCR","p"],["GET",null]]`, 400, `strings, numbers or booleans`},
		{"/upstash/pipeline", `[["INCR","p"]`, 400, `invalid JSON at byte 13`},
		{"/upstash/pipeline", `["INCR","p"]`, 400, `must look like`},
		{"/upstash/pipeline", `[]`, 400, `no commands`},
		{"/upstash", "[\"SET\",\"p\",\"\xff\"]", 400, `not UTF-8`},
		{"/upstash?EX=1", `["SET","p",0]`, 400, `query parameters`},
		{"/upstash/rpush/p?_token=x", "", 400, `_token is not supported`},
		{"DELETE /upstash/del/p", "", 405, `use POST`},
		{"GET /upstash/get/p", "", 200, `{"result":"3"}`},
	}.run(a, anyToken)
	for _, path := range []string{"multi", "watch/k", "auth/pw", "hello/3", "quit", "reset", "client/reply/off", "subscribe/c", "wait/1/0", "rl.snapshot/open"} {
		a.send("/upstash/"+path, "", anyToken).want(400, "needs a connection")
	}
	upstashSteps{
		{"/upstash/pipeline", `[["SET","ok","OK"],["GET","ok"],["MGET","a/b","none"],["PING"],["STRLEN","ok"],["EVAL","return {{ok='OK'}}",0]]`, 200,
			`[{"result":"OK"},{"result":"T0s="},{"result":["eP95",null]},{"result":"UE9ORw=="},{"result":2},{"result":["T0s="]}]`},
		{"/upstash/get", "", 400, `{"error":"ERR wrong number`},
	}.run(a, anyToken, "Upstash-Encoding: base64")
	a.send("/upstash/pipeline", `[["GET","a/b"],["PING"]]`, anyToken, "Upstash-Response-Format: resp2").want(200, "$3\r\nx\xffy\r\n+PONG\r\n")
	a.send("/upstash/incr/p", "", anyToken, "Upstash-Encoding: hex").want(400, "must be base64")

	a.Down.Store(true)
	a.send("/upstash/incr/p", "", anyToken).want(400, `{"error":"CLUSTERDOWN`)
	a.send("/upstash/multi-exec", `[["INCR","p"]]`, anyToken).want(400, `{"error":"CLUSTERDOWN`)
}

func TestUpstashWaits(t *testing.T) {
	a := newUpstash(t, resp.Config{})
	a.send("/upstash/rl.take/k/1%2F1s/WAIT/5s", "", anyToken).want(200, `{"result":[1,`)
	a.endWaits()
	a.send("/upstash/rl.take/k/1%2F1s/WAIT/5s", "", anyToken).want(200, `{"result":[0,`)
}

func TestUpstashLimits(t *testing.T) {
	a := newUpstash(t, resp.Config{MaxArgs: 4, MaxArgBytes: 2000, MaxRequestBytes: 4096, MaxPipeline: 4, OutputBuffer: 4096, MaxBuffers: 8 << 20})
	quoted := func(n int) string { return `"` + strings.Repeat("x", n) + `"` }
	upstashSteps{
		{"/upstash", `["SET","k",` + quoted(2000) + `]`, 200, `OK`},
		{"/upstash/pipeline", `[["SET","k",` + quoted(2001) + `],["STRLEN","k"]]`, 200, `resp.max_arg_bytes = 2000"},{"result":2000}]`},
		{"/upstash", `["GET",` + quoted(1025) + `]`, 400, `key is too long`},
		{"/upstash/del/k/a/b/c", "", 400, `resp.max_args = 4`},
		{"/upstash/set/k", quoted(1 << 20), 413, `http.max_upstash_body`},
		{"/upstash/pipeline", "[" + strings.Repeat("[1],", 100_000) + "[1]]", 503, `OOM this request`},
		{"/upstash/pipeline", `[["SET","k",` + quoted(2000) + `],["SETNX","k",` + quoted(2000) + `],["SETNX","k",` + quoted(2000) + `]]`, 200, `{"result":0}]`},
		{"/upstash/pipeline", `[["DEL","k"],["PING"],["PING"],["PING"],["PING"]]`, 400, `at most 4 commands`},
		{"/upstash/multi-exec", `[["INCR","n"],["INCR","n"],["INCR","n"],["INCR","n"]]`, 200, `{"result":4}]`},
		{"/upstash/pipeline", `[["GET","k"],["GET","k"],["GET","k"]]`, 400, `INDOUBT the replies exceed`},
	}.run(a, anyToken)
}

func TestUpstashAccess(t *testing.T) {
	a := newUpstash(t, resp.Config{})
	for _, route := range []string{"GET /upstash/incr/n", "HEAD /upstash/flushall", "GET /upstash/eval/return%201/0", "GET /upstash/cl.throttle/n/1/1/1", "GET /upstash/rl.snapshot/save"} {
		a.send(route, "", anyToken).want(405, "only read-only commands")
	}
	a.send("GET /upstash/pipeline", `[["GET","n"],["INCR","n"]]`, anyToken).want(405)
	a.send("/upstash/incr/n", "").want(401, `{"error":"NOAUTH`)
	a.send("/upstash/incr/n", "", anyToken, "Origin: https://other.example").want(403, `{"error":"NOPERM requests from other web sites`)
	a.send("/upstash/incr/n", "", anyToken, "Sec-Fetch-Site: cross-site").want(403)
	a.send("/upstash/incr/n", "", anyToken, "Host: other.example").want(403, "http.allowed_hosts")
	a.cfg.Exposed = true
	a.send("/upstash/incr/n", "", anyToken).want(403, "no password")

	a.addUsers(auth.User{Name: "default", May: auth.MayAll}, auth.User{Name: "edge", May: auth.MayData | auth.MayScript, Keys: []string{"e:*"}})
	a.send("/upstash/incr/n", "", anyToken).want(401, `{"error":"WRONGPASS`)
	a.send("/upstash/incr/n", "", "Authorization: Basic "+base64.StdEncoding.EncodeToString([]byte("default:pw"))).want(401)
	upstashSteps{
		{"/upstash/incr/e:1", "", 200, `{"result":1}`},
		{"/upstash/incr/n", "", 400, `NOPERM`},
		{"/upstash/flushall", "", 400, `NOPERM`},
		{"/upstash", `["EVAL", "return redis.call('INCR', 'n')", 0]`, 400, `NOPERM`},
		{"/upstash/multi-exec", `[["INCR","e:1"],["INCR","n"]]`, 400, `command 2: NOPERM`},
	}.run(a, "Authorization: Bearer edge:pw")
	a.send("/upstash/mget/n/e:1", "", "Authorization: Bearer pw").want(200, `{"result":[null,"1"]}`)
}
