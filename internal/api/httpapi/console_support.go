package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
)

// What the console's search and caller page need beyond the routes under /v1.

// callerAttribute is one attribute of a caller who was looked up.
type callerAttribute struct {
	Name     string   `json:"name"`
	Key      string   `json:"key"`       // name=value, with the hash of a secret
	BanUnder []string `json:"ban_under"` // the policies under which the user may ban it

	// If only some policies call it a secret:
	ReadableUnder []string `json:"readable_under"` // those of BanUnder under which a ban stores the value itself
	UnseenUnder   []string `json:"unseen_under"`   // the user's policies that need the value, if only its hash was given
}

func (s *Server) consoleCaller(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		Key string `json:"key"`
	}
	if err := readJSON(w, r, &q); err != nil {
		return err
	}
	attrs := policy.SplitKey(q.Key)
	if attrs == nil {
		return errors.New(`write the caller as name=value, with one space between attributes and quotes around a value that has spaces`)
	}
	found, err := s.cfg.Service.StandingOf(u, attrs)
	if err != nil {
		return err
	}
	doc, _ := s.cfg.Service.Policies()
	key, described, err := describeCaller(doc, u, attrs)
	if err != nil {
		return err
	}
	type rule struct {
		service.CallerRule
		MayAct      bool   `json:"may_act"`
		Keeps       bool   `json:"keeps"`        // it records totals
		NotEnforced string `json:"not_enforced"` // why it limits no call of this caller
	}
	var rules []rule
	for _, c := range found.Rules {
		unseen := func(a callerAttribute) bool {
			return slices.Contains(a.UnseenUnder, c.Policy) && strings.Contains(c.Key, a.Key)
		}
		if slices.ContainsFunc(described, unseen) { // it has taken the hash for the value
			continue
		}
		reset := service.ResetCall(c.Policy, c.Rule, attrs)
		keeps, notEnforced := service.DescribeRule(doc, c, attrs)
		rules = append(rules, rule{CallerRule: c, MayAct: s.cfg.Service.Verify(u, &reset) == nil, Keeps: keeps, NotEnforced: notEnforced})
	}
	writeJSON(w, object{
		"key": key, "attributes": described, "rules": rules, "denials": found.Denials, "barred": found.Barred, "partial": found.Partial,
		"bans": found.Bans, "overrides": found.Overrides, "usage": found.Usage,
	})
	return nil
}

// searchTime is for how long a search may scan for keys of several attributes.
const searchTime = time.Second

// consoleSearch repeats the value only where it is stored, because it may be a secret.
func (s *Server) consoleSearch(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		Value string `json:"value"`
	}
	if err := readJSON(w, r, &q); err != nil {
		return err
	}
	found, err := s.cfg.Service.Search(u, []byte(q.Value), time.Now().Add(searchTime))
	if err != nil {
		return err
	}
	doc, _ := s.cfg.Service.Policies()
	var matches []object
	for _, m := range found.Matches {
		key, described, err := describeCaller(doc, u, m.Attrs)
		if err != nil { // a key of an earlier document
			continue
		}
		match := object{"key": key, "denials": m.Denials, "usage": m.Usage, "overrides": m.Overrides, "bans": m.Bans}
		if len(described) == 1 {
			match["attribute"] = described[0].Name
		}
		matches = append(matches, match)
	}
	writeJSON(w, object{"matches": matches, "idle": found.Idle, "untried": found.Untried, "unlisted": found.Unlisted, "unsearched": found.Unsearched})
	return nil
}

func (s *Server) consoleStatement(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		Rule string `json:"rule"`
		Key  string `json:"key"`
	}
	if err := readJSON(w, r, &q); err != nil {
		return err
	}
	statement, err := s.cfg.Service.StatementOf(u, service.Caller{Policy: r.PathValue("policy"), Rule: q.Rule, Attrs: policy.SplitKey(q.Key)})
	return answer(w, statement, err)
}

// describeCaller returns the key for a link, and its attributes.
func describeCaller(doc *policy.Document, u *auth.User, attrs []policy.Attr) (key string, described []callerAttribute, err error) {
	var printed []string
	for i, a := range attrs {
		d, err := describeAttribute(doc, u, a)
		if err != nil {
			return "", nil, fmt.Errorf("attribute %d: %w", i+1, err)
		}
		described, printed = append(described, d), append(printed, d.Key)
	}
	return strings.Join(printed, " "), described, nil
}

// describeAttribute prints an attribute for a link. It hashes the value if any policy calls it a
// secret, and refuses an unknown name, which may be a secret's name misspelled.
func describeAttribute(doc *policy.Document, u *auth.User, a policy.Attr) (callerAttribute, error) {
	name, may, known := string(a.Name), service.AbilitiesOf(u), false
	d := callerAttribute{Name: name, Key: name + "=" + string(a.Value)}
	var secret bool
	var plain []string // the user's policies that do not call it a secret
	for _, p := range doc.Names() {
		kind := doc.Policies[p].TypeOf(name)
		if base, net := strings.CutSuffix(name, ".net"); net && doc.Policies[p].TypeOf(base) == "ip" {
			kind = "ip"
		}
		if kind == "" {
			continue
		}
		known = known || u.MayUsePolicy(p)
		targets, err := doc.Targets(p, a)
		if kind == "secret" && len(a.Value) > 0 {
			if err != nil {
				return d, err
			}
			d.Key, secret = targets[0].Text, true
		} else if u.MayUsePolicy(p) {
			plain = append(plain, p)
		}
		if err == nil && may.Act && u.MayUsePolicy(p) {
			d.BanUnder = append(d.BanUnder, p)
		}
	}
	if !known {
		return d, errors.New("no policy that you may use has an attribute with this name")
	}
	if len(d.BanUnder) > 0 && may.ActOnAll {
		d.BanUnder = append(d.BanUnder, policy.AllPolicies)
	}
	if !secret {
		return d, nil
	}
	if strings.EqualFold(d.Key, name+"="+string(policy.Unquote(string(a.Value)))) {
		d.UnseenUnder = plain
	}
	for _, p := range d.BanUnder {
		targets, _ := doc.Targets(p, a)
		if slices.ContainsFunc(targets, func(t policy.Target) bool { return t.Text != d.Key }) {
			d.ReadableUnder = append(d.ReadableUnder, p)
		}
	}
	return d, nil
}
