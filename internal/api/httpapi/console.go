package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"limitd/internal/api/console"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/limiter"
)

// consoleRoutes registers the console's files, which need no login, and its private API.
func (s *Server) consoleRoutes(mux *http.ServeMux) {
	mux.Handle("GET /{$}", s.protect(http.HandlerFunc(console.Serve)))
	mux.Handle("GET /console/{file...}", s.protect(http.HandlerFunc(console.Serve)))
	mux.Handle("GET /console/api/overview", s.consoleAPI(s.consoleOverview))
	mux.Handle("GET /console/api/session", s.consoleAPI(s.consoleSession))
	mux.Handle("POST /console/api/lookup", s.consoleAPI(s.consoleLookup))
	mux.Handle("POST /console/api/reset", s.consoleAPI(s.consoleReset))
	mux.Handle("POST /console/api/keys", keysRoute(s, s.consoleKeys))
	mux.Handle("POST /console/api/busiest", keysRoute(s, s.consoleBusiest))
	mux.Handle("POST /console/api/describe", keysRoute(s, s.consoleDescribe))
	mux.Handle("POST /console/api/prefixes", keysRoute(s, s.consolePrefixes))
	mux.Handle("POST /console/api/caller", s.consoleAPI(s.consoleCaller))
	mux.Handle("POST /console/api/search", s.consoleAPI(s.consoleSearch))
	mux.Handle("POST /console/api/statement/{policy}", s.consoleAPI(s.consoleStatement))
	mux.Handle("GET /console/api/document", s.consoleAPI(s.consoleDocument))
	mux.Handle("POST /console/api/validate", s.consoleAPI(s.consoleValidate))
	for _, e := range s.endpoints() {
		if slices.Contains([]string{"policy", "ban", "credit", "usage", "holds", "events"}, e.name) {
			mux.Handle(strings.Replace(e.pattern, " /", " /console/api/", 1), s.consoleAPI(e.checked))
		}
	}
}

// consoleAPI is like require, but its challenge does not open the browser's password dialog.
func (s *Server) consoleAPI(serve func(http.ResponseWriter, *http.Request, *auth.User) error) http.Handler {
	return s.protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if u := s.authenticate(w, r, "Authorization"); u == nil {
			w.Header().Set("WWW-Authenticate", `Bearer realm="limitd"`)
			s.fail(w, refuse(http.StatusUnauthorized, "unauthorized", "Wrong user name or password."))
		} else if u.Authorize(auth.MayRead) != nil {
			s.fail(w, refuse(http.StatusForbidden, "read_required", `The console needs a user with the command group "read".`))
		} else if err := serve(w, r, u); err != nil {
			s.fail(w, err)
		}
	}))
}

func (s *Server) consoleOverview(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	db, err := queryNumber(r, "db", 0)
	if err != nil || db >= limiter.Namespaces {
		return fmt.Errorf("db must be 0 to %d", limiter.Namespaces-1)
	}
	o, err := s.cfg.Service.Overview(u, r.URL.Query().Get("policy"), uint8(db))
	return answer(w, o, err)
}

func (s *Server) consoleSession(w http.ResponseWriter, _ *http.Request, u *auth.User) error {
	doc, version := s.cfg.Service.Policies()
	var policies []object
	for _, name := range slices.Sorted(maps.Keys(doc.Policies)) {
		if p := doc.Policies[name]; u.MayUsePolicy(name) {
			var attrs []object
			for _, a := range p.Attributes() {
				attrs = append(attrs, object{"name": a, "type": p.TypeOf(a)})
			}
			policies = append(policies, object{"name": name, "attributes": attrs, "keyed_by": p.KeyAttributes()})
		}
	}
	return answer(w, object{"user": u.Name, "policy_version": version, "policies": policies, "may": service.AbilitiesOf(u)}, nil)
}

// subject is a policy's caller or a plain key. Values may be quoted, so that a form can name any bytes.
type subject struct {
	Policy     string     `json:"policy"`
	Rule       string     `json:"rule"`
	Attributes attributes `json:"attributes"`
	Key        string     `json:"key"`
	DB         uint8      `json:"db"`
}

func readSubject(w http.ResponseWriter, r *http.Request) (q subject, attrs []policy.Attr, err error) {
	if err = readJSON(w, r, &q); err == nil && (q.Policy == "") == (q.Key == "") {
		err = errors.New("either a policy or a key is required")
	}
	attrs = q.Attributes.appendTo(nil)
	return q, attrs, cmp.Or(err, policy.CheckAttrs(attrs))
}

func (q *subject) reset(attrs []policy.Attr) limiter.Call {
	if q.Policy == "" {
		return limiter.Call{Op: limiter.Reset, NS: q.DB, Key: policy.Unquote(q.Key)}
	}
	return service.ResetCall(q.Policy, q.Rule, attrs)
}

func (s *Server) consoleLookup(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	q, attrs, err := readSubject(w, r)
	if err != nil {
		return err
	}
	rules, err := s.cfg.Service.Explain(u, q.Policy, attrs, 1)
	return answer(w, object{"rules": rules, "may_reset": s.cfg.Service.Verify(u, new(q.reset(attrs))) == nil}, err)
}

func (s *Server) consoleReset(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	q, attrs, err := readSubject(w, r)
	if err != nil {
		return err
	}
	if q.Policy == "" {
		deleted, err := s.cfg.Service.DeleteKey(u, q.DB, policy.Unquote(q.Key))
		return answer(w, object{"reset": deleted}, err)
	}
	reply, err := s.cfg.Service.Run(u, q.reset(attrs))
	return answer(w, object{"reset": reply.Int}, err)
}
