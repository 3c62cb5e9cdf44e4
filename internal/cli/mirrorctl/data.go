package mirrorctl

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"limitd/internal/cli/redisimport"
)

// Comparison says how the keys of one pattern differ between the stores.
type Comparison struct {
	DB       int                            `json:"db"`
	Pattern  string                         `json:"pattern"`
	Imported bool                           `json:"imported"`
	Keys     int                            `json:"keys"`    // that were compared
	Partial  bool                           `json:"partial"` // there are more
	Differ   map[redisimport.Difference]int `json:"differ"`
	// Names has the first keys, but only of an imported pattern. The others may be sessions, whose names are secrets.
	Names map[redisimport.Difference][]string `json:"names,omitempty"`
}

const maxDatabases = 16

// databases returns those that the clients have used, and those in which limitd has keys. A quiet one may
// not have had a call since the proxies started.
func (s *Stores) databases(ctx context.Context, v *survey) (all []int, err error) {
	keyspace, err := s.call(ctx, "INFO", "keyspace")
	for db := range maxDatabases {
		if strings.Contains(fmt.Sprint(keyspace), fmt.Sprintf("\ndb%d:", db)) || slices.Contains(v.databases(), db) {
			all = append(all, db)
		}
	}
	return all, err
}

// compare adds the comparison of the data to a report, except for the keys that match exact.
func (s *Stores) compare(ctx context.Context, r *Report, exact []string) error {
	databases, err := s.databases(ctx, &r.survey)
	if err != nil {
		return err
	}
	for _, db := range databases {
		samples, err := s.sample(ctx, r, db, exact)
		if err != nil && !strings.Contains(err.Error(), "DB index is out of range") { // then it is another application's
			return err
		}
		for _, sample := range samples {
			r.addSample(db, sample)
		}
	}
	return nil
}

func (s *Stores) sample(ctx context.Context, r *Report, db int, exact []string) (_ []*redisimport.Sample, err error) {
	pair := redisimport.NewPair(redisimport.Options{Source: s.source, Target: s.limitd, Cell: r.throttles()}, db)
	defer pair.Close()
	scope := redisimport.Scope{Exact: exact, Used: slices.Contains(r.survey.databases(), db)}
	addrs := []string{s.source.Addr()}
	for _, p := range r.survey.proxies {
		addrs = append(addrs, p.Redis)
		for _, u := range p.Prefixes {
			for _, key := range [][]byte{u.Lowest, u.Highest, u.Missed} {
				if u.DB == db && len(key) > 0 {
					scope.Examples = append(scope.Examples, string(key))
				}
			}
		}
	}
	scope.Imported, err = pair.Imported(ctx, slices.Compact(addrs))
	if err != nil {
		return nil, err
	}
	return pair.Compare(ctx, scope)
}

func (r *Report) addSample(db int, s *redisimport.Sample) {
	c := Comparison{db, s.Pattern, s.Imported, s.Keys, s.Partial, map[redisimport.Difference]int{}, map[redisimport.Difference][]string{}}
	for d, keys := range s.Found {
		c.Differ[d] = len(keys)
		if s.Imported {
			c.Names[d] = keys[:min(len(keys), redisimport.MaxListed)]
		}
	}
	if s.Keys > 0 {
		r.Data = append(r.Data, c)
	}
	r.samples[db] = append(r.samples[db], s)
	r.judge(db, s)
}

// repairTTLs repairs the keys that lack a TTL only in limitd, also beyond the samples.
func (s *Stores) repairTTLs(ctx context.Context, r *Report, fence []any) (repaired int, err error) {
	for db, samples := range r.samples {
		pair := redisimport.NewPair(redisimport.Options{Source: s.source, Target: s.limitd, Fence: fence}, db)
		defer pair.Close()
		n, err := pair.RepairTTLs(ctx, samples)
		if err != nil {
			return 0, err
		}
		repaired += n
	}
	return repaired, nil
}
