package httpapi

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
)

// What the console's caller page and editor need beyond the routes under /v1.

// callerAttribute is one attribute of a caller who was looked up.
type callerAttribute struct {
	Name     string   `json:"name"`
	Key      string   `json:"key"`       // name=value, with the hash of a secret
	BanUnder []string `json:"ban_under"` // the policies under which the user may ban it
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
	found, err := s.cfg.Service.LookUp(u, attrs)
	if err != nil {
		return err
	}
	doc, _ := s.cfg.Service.Policies()
	described, printed := make([]callerAttribute, len(attrs)), make([]string, len(attrs))
	for i, a := range attrs {
		if described[i], err = describeAttribute(doc, u, a); err != nil {
			return fmt.Errorf("attribute %d: %w", i+1, err)
		}
		printed[i] = described[i].Key
	}
	type rule struct {
		service.CallerRule
		MayAct bool `json:"may_act"`
	}
	var rules []rule
	for _, c := range found.Rules {
		reset := service.ResetCall(c.Policy, c.Rule, attrs)
		rules = append(rules, rule{c, s.cfg.Service.Verify(u, &reset) == nil})
	}
	writeJSON(w, object{
		"key": strings.Join(printed, " "), "attributes": described, "rules": rules,
		"bans": found.Bans, "overrides": found.Overrides, "usage": found.Usage,
	})
	return nil
}

// describeAttribute prints an attribute for a link. It hashes the value if any policy calls it a
// secret, and refuses an unknown name, which may be a secret's name misspelled.
func describeAttribute(doc *policy.Document, u *auth.User, a policy.Attr) (callerAttribute, error) {
	name, may, known := string(a.Name), service.AbilitiesOf(u), false
	d := callerAttribute{Name: name, Key: name + "=" + string(a.Value)}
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
			d.Key = targets[0].Text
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
	return d, nil
}

// consoleValidate reports a draft's problems, or else its warnings.
func (s *Server) consoleValidate(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	if !service.AbilitiesOf(u).EditDocument {
		return auth.ErrCommand
	}
	text, err := io.ReadAll(http.MaxBytesReader(w, r.Body, policy.MaxDocument))
	if err != nil {
		return err
	}
	review, err := s.cfg.Service.ReviewPolicies(u, text)
	problems, invalid := errors.AsType[policy.Problems](err)
	if invalid {
		err = nil
	}
	return answer(w, object{"problems": problems, "warnings": review.Warnings}, err)
}
