package httpapi

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"

	"limitd/internal/api/rateheader"
	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/internal/service/admin"
	"limitd/internal/testutil/testnode"
)

var loadSpec = sync.OnceValues(func() (*openapi3.T, error) { return openapi3.NewLoader().LoadFromData(openAPI) })

// apiFixture is a follower with all example policies. It holds each exchange to the OpenAPI document.
type apiFixture struct {
	*testnode.Cluster
	*Server
	t      *testing.T
	spec   *openapi3.T
	peer   string
	served map[string]bool // operations that answered 200
}

type oneMember struct{ admin.Admin }

func (oneMember) Status() admin.Status    { return admin.Status{ID: "n2", LeaderID: "n1"} }
func (oneMember) Nodes() []admin.NodeInfo { return []admin.NodeInfo{{ID: "n1", Role: "leader"}} }

func newAPI(t *testing.T, morePolicies string) *apiFixture {
	spec, err := loadSpec()
	if err != nil {
		t.Fatal(err)
	}
	c := testnode.New(t, nil)
	svc := service.New(service.Config{MaxKey: 1024}, c.Follower, oneMember{})
	svc.Users.Failures.Pause = func(time.Duration) {}
	s := New(Config{
		Service: svc, Dialects: rateheader.Draft10, Log: slog.New(slog.DiscardHandler),
		Metrics: func(http.ResponseWriter, *http.Request, *auth.User) {},
	})
	a := &apiFixture{c, s, t, spec, "127.0.0.1:1", map[string]bool{}}
	files, _ := filepath.Glob("../../../examples/policies/*.toml")
	for _, file := range files {
		text, _ := os.ReadFile(file)
		morePolicies += "\n" + string(text)
	}
	a.send("PUT /v1/policies/document", morePolicies).want(200)
	return a
}

// addUsers adds users with the password pw.
func (a *apiFixture) addUsers(users ...auth.User) {
	for i := range users {
		users[i].Password = sha256.Sum256([]byte("pw"))
	}
	a.cfg.Service.Users.Replace(users)
}

type exchange struct {
	t             *testing.T
	status        int
	request, text string // text has the headers and the body
}

// send makes a request; a route without a method is a POST. Headers are "Name: value".
func (a *apiFixture) send(route, body string, headers ...string) exchange {
	a.t.Helper()
	method, path, ok := strings.Cut(route, " ")
	if !ok {
		method, path = "POST", route
	}
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body))
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		r.Header.Add(name, value)
	}
	r.RemoteAddr, r.Host = a.peer, cmp.Or(r.Header.Get("Host"), "localhost:8381")
	a.http.Handler.ServeHTTP(w, r)
	if item := a.spec.Paths.Value(strings.TrimPrefix(r.Pattern, method+" ")); item != nil && item.GetOperation(method) != nil {
		a.conform(item.GetOperation(method), body, w)
	}
	var text strings.Builder
	w.Header().Write(&text)
	return exchange{a.t, w.Code, route + " " + strings.Join(headers, "; ") + body, text.String() + w.Body.String()}
}

func (a *apiFixture) conform(op *openapi3.Operation, body string, w *httptest.ResponseRecorder) {
	a.t.Helper()
	validate := func(m *openapi3.MediaType, text string) {
		a.t.Helper()
		var v any
		if err := json.Unmarshal([]byte(text), &v); err != nil || m == nil {
			a.t.Errorf("%s: undocumented body %.200q", op.OperationID, text)
		} else if err := m.Schema.Value.VisitJSON(v); err != nil {
			a.t.Errorf("%s: %.300v", op.OperationID, err)
		}
	}
	if w.Code == 200 {
		if a.served[op.OperationID] = true; strings.HasPrefix(body, "{") {
			validate(op.RequestBody.Value.Content.Get("application/json"), body)
		}
	}
	response := cmp.Or(op.Responses.Status(w.Code), op.Responses.Default()).Value
	if w.Body.Len() > 0 || len(response.Content) > 0 {
		validate(response.Content.Get(w.Header().Get("Content-Type")), w.Body.String())
	}
	for name, h := range response.Headers {
		if h.Value.Required && w.Header().Get(name) == "" {
			a.t.Errorf("%s: no header %s", op.OperationID, name)
		}
	}
}

// want checks the status, and that the response has each text, or lacks one that starts with "!".
func (x exchange) want(status int, texts ...string) {
	x.t.Helper()
	ok := x.status == status
	for _, text := range texts {
		text, lacks := strings.CutPrefix(text, "!")
		ok = ok && strings.Contains(x.text, text) != lacks
	}
	if !ok {
		x.t.Errorf("%.300s\ngot %d\n%.900s\nwant %d %q", x.request, x.status, x.text, status, texts)
	}
}

func proxied(ip, uri string, more ...string) []string {
	return append(more, "X-Forwarded-For: "+ip, "X-Forwarded-Method: GET", "X-Forwarded-Uri: "+uri)
}
