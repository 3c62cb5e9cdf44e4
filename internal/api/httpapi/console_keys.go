package httpapi

import (
	"net/http"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service"
	"limitd/limiter"
)

// keysQuery is in a request's body, because a key may be a secret. Text and Names may be quoted, to name any bytes.
type keysQuery struct {
	DB         uint8    `json:"db"`
	Text       string   `json:"text"`
	Names      []string `json:"names"`
	WithoutTTL bool     `json:"without_ttl"`
	Cursor     uint64   `json:"cursor"`
}

// keysRoute serves one of the console's listings of keys.
func keysRoute[T any](s *Server, list func(*auth.User, keysQuery) (T, error)) http.Handler {
	return s.consoleAPI(func(w http.ResponseWriter, r *http.Request, u *auth.User) error {
		var q keysQuery
		err := readJSON(w, r, &q)
		if err != nil {
			return err
		}
		page, err := list(u, q)
		return answer(w, page, err)
	})
}

func (s *Server) consoleKeys(u *auth.User, q keysQuery) (service.KeyPage, error) {
	search := limiter.KeySearch{NS: q.DB, Text: policy.Unquote(q.Text), Permanent: q.WithoutTTL, Count: service.MaxKeysPerStep, Cursor: q.Cursor}
	return s.cfg.Service.SearchKeys(u, search)
}

func (s *Server) consoleBusiest(u *auth.User, q keysQuery) (service.KeyPage, error) {
	return s.cfg.Service.BusiestKeys(u, q.DB)
}

func (s *Server) consoleDescribe(u *auth.User, q keysQuery) (service.KeyPage, error) {
	var names [][]byte
	for _, name := range q.Names {
		names = append(names, policy.Unquote(name))
	}
	return s.cfg.Service.DescribeKeys(u, q.DB, names)
}

func (s *Server) consolePrefixes(u *auth.User, q keysQuery) (limiter.PrefixPage, error) {
	return s.cfg.Service.Prefixes(u, q.DB, policy.Unquote(q.Text), q.Cursor)
}
