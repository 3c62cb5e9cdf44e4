package service

import (
	"cmp"
	"fmt"
	"slices"

	"limitd/internal/auth"
	"limitd/limiter"
)

// MaxKeysPerStep is the most keys that one step of a search may ask for.
const MaxKeysPerStep = 100

// KeyPage is one step of a search.
type KeyPage struct {
	Keys    []limiter.Key `json:"keys"`
	Cursor  uint64        `json:"cursor"`                  // 0 at the end
	Missing []string      `json:"missing_nodes,omitempty"` // whose calls and denials are not included
}

// mayWalk checks a request to list the keys of ns by a part of their names.
func (s *Service) mayWalk(u *auth.User, ns uint8, texts ...[]byte) error {
	err := u.Authorize(auth.MayRead | auth.MayData)
	switch {
	case err != nil:
		return err
	case ns >= limiter.Namespaces:
		return errNamespace
	}
	return cmp.Or(s.CheckKeys(texts...), s.current())
}

// SearchKeys makes one step of a search among the plain keys that u may use.
func (s *Service) SearchKeys(u *auth.User, q limiter.KeySearch) (KeyPage, error) {
	err := s.mayWalk(u, q.NS, q.Text)
	if err != nil {
		return KeyPage{}, err
	}
	if q.Count < 1 || q.Count > MaxKeysPerStep {
		return KeyPage{}, fmt.Errorf("COUNT must be 1 to %d", MaxKeysPerStep)
	}
	names, next := s.full.SearchKeys(q, u.MayUse)
	page := s.keyPage(u, q.NS, names)
	page.Cursor = next
	return page, nil
}

// BusiestKeys describes the existing keys of ns that have had the most calls, at all nodes.
func (s *Service) BusiestKeys(u *auth.User, ns uint8) (KeyPage, error) {
	err := s.mayWalk(u, ns)
	if err != nil {
		return KeyPage{}, err
	}
	q := limiter.ReportQuery{NS: ns, Keys: u.Keys, Stored: true}
	if !u.Scoped() {
		q.Keys = []string{"*"}
	}
	busiest := s.full.Report(q).Busiest
	var names [][]byte
	for _, k := range busiest[:min(len(busiest), MaxKeysPerStep)] {
		names = append(names, k.Key)
	}
	return s.DescribeKeys(u, ns, names)
}

// DescribeKeys describes those of the named keys that exist, and that u may use.
func (s *Service) DescribeKeys(u *auth.User, ns uint8, names [][]byte) (KeyPage, error) {
	err := s.mayWalk(u, ns, names...)
	if err != nil {
		return KeyPage{}, err
	}
	if len(names) > MaxKeysPerStep {
		return KeyPage{}, fmt.Errorf("name at most %d keys", MaxKeysPerStep)
	}
	return s.keyPage(u, ns, slices.DeleteFunc(names, func(name []byte) bool { return !u.MayUse(name) })), nil
}

// keyPage describes keys that u may use. It has a value only if u could read that with a command.
func (s *Service) keyPage(u *auth.User, ns uint8, names [][]byte) KeyPage {
	keys, missing := s.full.DescribeKeys(ns, names)
	for i := range keys {
		k := &keys[i]
		need := auth.MayData
		if k.Type == "limit" {
			need = auth.MayLimit | auth.MayRead
		}
		if u.Authorize(need) != nil {
			k.Value = nil
			k.DeniedSince = nil
		}
	}
	return KeyPage{Keys: keys, Missing: missing}
}

// Prefixes makes one step of a walk that sums the memory of the keys that u may use.
func (s *Service) Prefixes(u *auth.User, ns uint8, under []byte, cursor uint64) (limiter.PrefixPage, error) {
	err := s.mayWalk(u, ns, under)
	if err != nil {
		return limiter.PrefixPage{}, err
	}
	return s.full.Prefixes(ns, under, cursor, u.MayUse), nil
}

// Databases counts the keys of each namespace that has any. A restricted user gets none.
func (s *Service) Databases(u *auth.User) []limiter.Database {
	all := []limiter.Database{}
	if u.Scoped() {
		return all
	}
	for ns := range uint8(limiter.Namespaces) {
		db := s.database(ns)
		if db.Keys > 0 {
			all = append(all, db)
		}
	}
	return all
}

func (s *Service) database(ns uint8) limiter.Database {
	if s.full == nil {
		return limiter.Database{DB: ns, Keys: s.limiter.Size(ns)}
	}
	return s.full.Database(ns)
}
