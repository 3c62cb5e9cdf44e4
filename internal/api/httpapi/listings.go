package httpapi

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"
	"time"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/limiter"
)

// The routes that read about callers. Those that take attributes use POST, to keep secrets out of URLs.

// parseCursor reads a cursor. It is a string, because JavaScript would round a number.
func parseCursor(text string) (uint64, error) {
	cursor, err := strconv.ParseUint(cmp.Or(text, "0"), 10, 64)
	if err != nil {
		return 0, errors.New("cursor must be that of the previous page")
	}
	return cursor, nil
}

func page(name string, list any, next uint64) object {
	return object{name: list, "cursor": strconv.FormatUint(next, 10)}
}

// listOverrides serves one policy or, on the route without one, all.
func (s *Server) listOverrides(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	cursor, err := queryNumber(r, "cursor", 0)
	if err != nil {
		return err
	}
	list, next, err := s.cfg.Service.Overrides(u, cmp.Or(r.PathValue("policy"), policy.AllPolicies), uint64(cursor))
	return answer(w, page("overrides", list, next), err)
}

func (s *Server) listBans(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	cursor, err := parseCursor(r.URL.Query().Get("cursor"))
	if err != nil {
		return err
	}
	list, next, err := s.cfg.Service.Bans(u, r.URL.Query().Get("policy"), cursor)
	return answer(w, page("bans", list, next), err)
}

func (s *Server) listCredits(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q caller
	who, err := q.who(w, r, &q)
	if err != nil {
		return err
	}
	list, err := s.cfg.Service.Credits(u, who)
	return answer(w, object{"credits": list}, err)
}

func (s *Server) usage(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		caller
		State  string `json:"state"`
		Over   int64  `json:"over"`
		Period string `json:"period"`
		Cursor string `json:"cursor"`
		Count  int64  `json:"count"`

		Ended       nonNull  `json:"ended"`
		EndedFrom   nonEmpty `json:"ended_from"`
		EndedBefore nonEmpty `json:"ended_before"`
	}
	who, err := q.who(w, r, &q)
	cursor, badCursor := parseCursor(q.Cursor)
	if err := cmp.Or(err, badCursor); err != nil {
		return err
	}
	rows, next, err := s.cfg.Service.Usage(u, who.Policy, limiter.UsageQuery{
		Rule: q.Rule, Attrs: who.Attrs, State: q.State, Over: q.Over, Period: q.Period, Cursor: cursor, Count: int(q.Count),
		Ended: bool(q.Ended), EndedFrom: string(q.EndedFrom), EndedBefore: string(q.EndedBefore),
	})
	return answer(w, page("usage", rows, next), err)
}

func (s *Server) holdsOfRule(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		caller
		Cursor string `json:"cursor"`
	}
	who, err := q.who(w, r, &q)
	cursor, badCursor := parseCursor(q.Cursor)
	if err := cmp.Or(err, badCursor); err != nil {
		return err
	}
	holds, next, err := s.cfg.Service.Holds(u, who, cursor)
	return answer(w, page("holds", holds, next), err)
}

func (s *Server) holdsOfKey(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		Key    string `json:"key"`
		DB     uint8  `json:"db"`
		Cursor string `json:"cursor"`
	}
	err := readJSON(w, r, &q)
	cursor, badCursor := parseCursor(q.Cursor)
	if err := cmp.Or(err, badCursor, requireKey(q.Key)); err != nil {
		return err
	}
	holds, next, err := s.cfg.Service.HoldsOfKey(u, q.DB, []byte(q.Key), cursor)
	return answer(w, page("holds", holds, next), err)
}

func (s *Server) lookUp(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q key
	attrs, err := q.readEach(w, r, &q)
	if err != nil {
		return err
	}
	found, err := s.cfg.Service.LookUp(u, attrs)
	return answer(w, found, err)
}

func (s *Server) events(w http.ResponseWriter, r *http.Request, u *auth.User) error {
	var q struct {
		key
		Policy string `json:"policy"`
		After  int64  `json:"after"`
		Since  string `json:"since"`
		Count  int64  `json:"count"`
		Last   bool   `json:"last"`
		Wait   string `json:"wait"`
	}
	attrs, err := q.readEach(w, r, &q)
	wait, badWait := duration("wait", q.Wait, limiter.MaxWait)
	if err := cmp.Or(err, badWait); err != nil {
		return err
	}
	query := service.EventQuery{Policy: q.Policy, Attrs: attrs, After: q.After, Since: q.Since, Count: q.Count, Last: q.Last, Wait: time.Duration(wait)}
	var feed limiter.EventPage
	err = s.await(w, r, u, query.Wait, func(cancel <-chan struct{}) (err error) {
		feed, err = s.cfg.Service.Events(u, query, cancel)
		return err
	})
	return answer(w, feed, err)
}
