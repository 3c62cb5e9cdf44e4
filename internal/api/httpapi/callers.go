package httpapi

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
)

// The routes that act on one caller.

// action is the part of a body that every action on a rule's key has.
type action struct {
	caller
	Note string `json:"note"`
}

// who decodes the body, which embeds c, and returns the caller under the route's policy.
func (c *caller) who(w http.ResponseWriter, r *http.Request, body any) (service.Caller, error) {
	attrs, err := c.read(w, r, body)
	return service.Caller{Policy: r.PathValue("policy"), Rule: c.Rule, Attrs: attrs}, err
}

func (s *Server) resetCaller(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q action
	who, err := q.who(w, r, &q)
	if err != nil {
		return err
	}
	reply, err := s.cfg.Service.Run(u, service.NotedResetCall(who, q.Note))
	return answer(w, object{"reset": reply.Int}, err)
}

func (s *Server) setOverride(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		action
		Limits []string `json:"limits"`
		TTL    string   `json:"ttl"`
	}
	who, err := q.who(w, r, &q)
	if err != nil {
		return err
	}
	if q.Rule == "" || len(q.Limits) == 0 || q.TTL == "" {
		return errors.New("rule, limits and ttl are required")
	}
	if slices.Contains(q.Limits, "") {
		return errors.New("a limit must not be empty")
	}
	reply, err := s.cfg.Service.Override(u, who, q.Limits, q.TTL, q.Note)
	if warning := service.OverrideWarning(reply.Text); warning != "" {
		return answer(w, object{"warning": warning}, err)
	}
	return answer(w, object{}, err)
}

func (s *Server) deleteOverride(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q action
	who, err := q.who(w, r, &q)
	if err != nil {
		return err
	}
	reply, err := s.cfg.Service.Override(u, who, nil, "", q.Note)
	return answer(w, object{"deleted": reply.Int}, err)
}

// banned names a ban. Its policy is in the body, because it may be "*".
type banned struct {
	key
	Policy string `json:"policy"`
	Note   string `json:"note"`
}

// value decodes the body, which embeds b, and returns its one attribute.
func (b *banned) value(w http.ResponseWriter, r *http.Request, body any) (policy.Attr, error) {
	attrs, err := b.readEach(w, r, body)
	switch {
	case err != nil:
		return policy.Attr{}, err
	case b.Policy == "":
		return policy.Attr{}, errors.New(`policy is required; "*" stands for all policies`)
	case len(attrs) != 1:
		return policy.Attr{}, errors.New("a ban has exactly one attribute, in attributes or key")
	}
	return attrs[0], nil
}

func (s *Server) ban(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		banned
		TTL string `json:"ttl"`
	}
	value, err := q.value(w, r, &q)
	if err != nil {
		return err
	}
	added, err := s.cfg.Service.Ban(u, q.Policy, value, q.TTL, q.Note)
	return answer(w, added, err)
}

func (s *Server) unban(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q banned
	value, err := q.value(w, r, &q)
	if err != nil {
		return err
	}
	n, err := s.cfg.Service.Unban(u, q.Policy, value, q.Note)
	return answer(w, object{"deleted": n}, err)
}

func (s *Server) addCredit(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		action
		Units int64   `json:"units"`
		TTL   string  `json:"ttl"`
		ID    *string `json:"id"`
	}
	who, err := q.who(w, r, &q)
	if err != nil {
		return err
	}
	id, err := idOf(r, q.ID)
	if err != nil {
		return err
	}
	grant, err := s.cfg.Service.AddCredit(u, who, q.Units, q.TTL, string(id), q.Note)
	return answer(w, grant, err)
}

// byID is an action on a grant or a hold, as it was listed.
type byID struct {
	action
	ID string `json:"id"`
}

func (s *Server) revokeCredit(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q byID
	who, err := q.who(w, r, &q)
	if err != nil {
		return err
	}
	units, err := s.cfg.Service.RevokeCredit(u, who, q.ID, q.Note)
	return answer(w, object{"revoked": units}, err)
}

func (s *Server) cancelHoldOfRule(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q byID
	who, err := q.who(w, r, &q)
	if err != nil {
		return err
	}
	live, err := s.cfg.Service.CancelHold(u, who, q.ID, q.Note)
	return answer(w, object{"cancelled": live}, err)
}

func (s *Server) cancelHoldOfKey(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		Key  string `json:"key"`
		DB   uint8  `json:"db"`
		ID   string `json:"id"`
		Note string `json:"note"`
	}
	err := readJSON(w, r, &q)
	if err := cmp.Or(err, requireKey(q.Key)); err != nil {
		return err
	}
	live, err := s.cfg.Service.CancelHoldOfKey(u, q.DB, []byte(q.Key), q.ID, q.Note)
	return answer(w, object{"cancelled": live}, err)
}

func requireKey(key string) error {
	if key == "" {
		return errors.New("key is required")
	}
	return nil
}
