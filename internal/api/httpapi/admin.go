package httpapi

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/limiter"
)

type object = map[string]any

// answer writes v unless there is an error, which it returns.
func answer(w http.ResponseWriter, v any, err error) error {
	if err == nil {
		writeJSON(w, v)
	}
	return err
}

func queryNumber(r *http.Request, name string, absent int64) (int64, error) {
	if !r.URL.Query().Has(name) {
		return absent, nil
	}
	n, err := strconv.ParseUint(r.URL.Query().Get(name), 10, 63)
	if err != nil {
		return 0, fmt.Errorf("%s must be a whole number, 0 or more", name)
	}
	return int64(n), nil
}

func (s *Server) listPolicies(w http.ResponseWriter, _ *http.Request, u *auth.User) error {
	names, err := s.cfg.Service.PolicyNames(u)
	return answer(w, object{"policies": names}, err)
}

func (s *Server) getDocument(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	version, err := queryNumber(r, "version", service.AnyVersion)
	if err != nil {
		return err
	}
	text, version, err := s.cfg.Service.PolicyDocument(u, version)
	return answer(w, object{"version": version, "document": text}, err)
}

func (s *Server) putDocument(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	version, err := queryNumber(r, "if_version", service.AnyVersion)
	if err = cmp.Or(u.Authorize(auth.MayPolicy), err); err != nil {
		return err
	}
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, policy.MaxDocument))
	if err != nil {
		return err
	}
	review, err := s.cfg.Service.SetPoliciesWithWarnings(u, text, version, r.URL.Query().Get("message"))
	return answer(w, applied(review), err)
}

// applied is the reply to a change of the document.
func applied(review service.Review) any {
	if len(review.Warnings) == 0 {
		return object{"version": review.Version}
	}
	return review
}

// review takes a document, or the version of a rollback.
func (s *Server) review(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	version, err := queryNumber(r, "version", service.AnyVersion)
	if err = cmp.Or(u.Authorize(auth.MayRead|auth.MayPolicy), err); err != nil {
		return err
	}
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, policy.MaxDocument))
	var review service.Review
	switch {
	case err != nil:
	case version == service.AnyVersion:
		review, err = s.cfg.Service.ReviewPolicies(u, text)
	case len(text) > 0:
		err = errors.New("give a document or a version, not both")
	default:
		review, err = s.cfg.Service.ReviewRollBack(u, version)
	}
	return answer(w, review, err)
}

func (s *Server) history(w http.ResponseWriter, _ *http.Request, u *auth.User) error {
	versions, err := s.cfg.Service.PolicyHistory(u)
	return answer(w, object{"versions": versions}, err)
}

func (s *Server) rollback(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		Version int64 `json:"version"`
	}
	if err := readJSON(w, r, &q); err != nil {
		return err
	}
	if q.Version < 1 {
		return errors.New("version must be 1 or more")
	}
	review, err := s.cfg.Service.RollBackWithWarnings(u, q.Version)
	return answer(w, applied(review), err)
}

func (s *Server) explain(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		key
		Cost *int64 `json:"cost"`
	}
	attrs, err := q.read(w, r, &q)
	if err != nil {
		return err
	}
	cost, err := costOf(q.Cost)
	if err != nil {
		return err
	}
	rules, err := s.cfg.Service.Explain(u, r.PathValue("policy"), attrs, cost)
	return answer(w, object{"rules": rules}, err)
}

// caller selects one key of a policy.
type caller struct {
	key
	Rule string `json:"rule"`
}

// key is given by its attributes as a check sends them, or as limitd prints it.
type key struct {
	Attributes attributes `json:"attributes"`
	Printed    string     `json:"key"`
}

// read decodes the body, which embeds k, and returns the attributes.
func (k *key) read(w http.ResponseWriter, r *http.Request, body any) ([]policy.Attr, error) {
	if err := readJSON(w, r, body); err != nil {
		return nil, err
	}
	attrs := k.Attributes.appendTo(nil)
	for i, a := range attrs {
		attrs[i] = policy.Literal(a)
	}
	if a, ok := policy.ParseAttr([]byte(k.Printed)); ok {
		attrs = append(attrs, a)
	} else if k.Printed != "" && k.Printed != "*" {
		return nil, errors.New("key must be written name=value, as in the list of most-denied keys")
	}
	return attrs, policy.CheckAttrs(attrs)
}

// readEach is read for a route without a policy, whose rules would otherwise split a printed key.
func (k *key) readEach(w http.ResponseWriter, r *http.Request, body any) ([]policy.Attr, error) {
	attrs, err := k.read(w, r, body)
	if parts := policy.SplitKey(k.Printed); err == nil && len(parts) > 1 {
		attrs = append(attrs[:len(attrs)-1], parts...)
		err = policy.CheckAttrs(attrs)
	}
	return attrs, err
}

func (s *Server) signal(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		P99    *float64 `json:"p99_ms"`
		Errors *float64 `json:"errors"`
		Load   *float64 `json:"load"`
	}
	if err := readJSON(w, r, &q); err != nil {
		return err
	}
	values := attributes{}
	for name, x := range map[string]*float64{"p99_ms": q.P99, "errors": q.Errors, "load": q.Load} {
		if x != nil {
			values[name] = scalar(strconv.FormatFloat(*x, 'f', 6, 64))
		}
	}
	if len(values) == 0 {
		return errors.New("one of p99_ms, errors and load is required")
	}
	_, err := s.cfg.Service.Run(u, service.SignalCall(r.PathValue("signal"), values.appendTo(nil)))
	return answer(w, object{}, err)
}

func (s *Server) top(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	count, badCount := queryNumber(r, "count", 10)
	db, badDB := queryNumber(r, "db", 0)
	if db >= limiter.Namespaces {
		badDB = fmt.Errorf("db must be 0 to %d", limiter.Namespaces-1)
	}
	if err := cmp.Or(badCount, badDB); err != nil {
		return err
	}
	report, err := s.cfg.Service.Report(u, r.URL.Query().Get("policy"), uint8(db), count, false)
	var keys []object
	for _, d := range report.Top {
		keys = append(keys, object{"key": d.Text(), "denied": d.Count, "policy": d.Policy, "rule": d.Rule, "mode": d.Mode.String()})
	}
	return answer(w, object{"keys": keys, "unreachable": report.Unreachable}, err)
}

func (s *Server) budgets(w http.ResponseWriter, _ *http.Request, u *auth.User) error {
	return answer(w, object{"budgets": s.cfg.Service.Budgets(u)}, u.Authorize(auth.MayRead))
}

func (s *Server) cluster(w http.ResponseWriter, _ *http.Request, u *auth.User) error {
	members, err := s.cfg.Service.Nodes(u)
	var nodes []object
	for _, n := range members {
		nodes = append(nodes, object{"id": n.ID, "role": n.Role, "resp": n.Resp, "peer": n.Peer, "contact_ms": n.ContactMS, "applied": n.Applied, "version": n.Version})
	}
	st := s.cfg.Service.Status()
	return answer(w, object{
		"id": st.ID, "role": st.Role, "leader": st.LeaderID, "cluster_id": st.ClusterID, "term": st.Term,
		"voters": st.Voters, "ready": st.NotReady() == nil, "nodes": nodes,
	}, err)
}
