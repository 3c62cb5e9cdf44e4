package mirrorctl

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"limitd/internal/base/switches"
	"limitd/internal/cli/redisimport"
	"limitd/internal/proxy/mirror/board"
)

// Report compares the stores.
type Report struct {
	Answering  switches.Store       `json:"answering"`
	Proxies    []board.Proxy        `json:"proxies"`
	Rows       map[string]board.Row `json:"commands"` // summed over the proxies
	Objections []Objection          `json:"objections"`
	Notes      []string             `json:"notes"`

	survey survey
}

// Objection is something that speaks against a switch.
type Objection struct {
	Weight Weight `json:"weight"`
	Text   string `json:"text"`
}

// Weight says what an objection does to a switch to limitd.
type Weight string

const (
	Warning    Weight = "warning" // it may have a harmless cause, which only the operator can know
	NeedsForce Weight = "needs --force"
	Blocks     Weight = "blocks"
)

const (
	noProxies = "no proxy mirrors this Redis; start them with limitd proxy --mirror"
	noImport  = "No import from this address is recorded. Without one, limitd lacks the counts and lockouts from before the mirror."
)

func (r *Report) object(weight Weight, format string, args ...any) {
	r.Objections = append(r.Objections, Objection{weight, fmt.Sprintf(format, args...)})
}

// Status returns the report. It needs Redis, but not limitd.
func (s *Stores) Status(ctx context.Context) (*Report, error) {
	v, err := s.checkedSurvey(ctx)
	if err != nil {
		return nil, err
	}
	r := &Report{Proxies: v.proxies, Rows: map[string]board.Row{}, Objections: []Objection{}, Notes: []string{}, survey: v}
	r.sumRows()
	err = s.checkLimitd(ctx, r)
	if lacksSwitch(err) {
		r.object(Blocks, "limitd cannot keep the switch until all its nodes run 0.7.0 or later, without --feature-level")
	} else if err != nil {
		r.object(Blocks, "limitd: %v", err)
	}
	r.Answering = r.survey.Store()
	if r.survey.isFinished() {
		return r, nil
	}
	for _, reason := range r.survey.againstGoingBack() {
		r.object(Warning, "%s", reason)
	}
	if err == nil && r.Answering == switches.Redis && !s.hasImported(ctx, &v) {
		r.Notes = append(r.Notes, noImport)
	}
	r.checkProxies()
	r.checkRows()
	r.checkRefused()
	s.findBypass(ctx, r)
	return r, nil
}

// sumRows moves the proxies' rows into the report's.
func (r *Report) sumRows() {
	for i, p := range r.Proxies {
		for name, row := range p.Rows {
			sum := r.Rows[name]
			sum.Total.Add(row.Total)
			sum.Recent.Add(row.Recent)
			if row.Lasting || (row.Recent.Errors > 0 && !sum.Lasting) {
				sum.Error = row.Error
				sum.Lasting = row.Lasting
			}
			sum.Error = cmp.Or(sum.Error, row.Error)
			r.Rows[name] = sum
		}
		r.Proxies[i].Rows = nil
	}
}

// checkLimitd checks that the proxies use the cluster at --addr, and that the second store has their scripts.
func (s *Stores) checkLimitd(ctx context.Context, r *Report) error {
	if err := s.addLimitd(ctx, &r.survey); err != nil {
		return err
	}
	cluster, err := s.clusterID(ctx)
	if err != nil {
		return err
	}
	unknown := map[string]bool{}
	for _, p := range r.Proxies {
		if p.Cluster == "" {
			r.object(Blocks, "the proxy %s reaches no leader of limitd", p.Name)
		} else if p.Cluster != cluster {
			r.object(Blocks, "the proxy %s uses the cluster %s, but --addr leads to %s", p.Name, p.Cluster, cluster)
		}
		for _, sha := range p.Unknown {
			unknown[sha] = true
		}
	}
	second := r.survey.Store().Other()
	for _, sha := range slices.Sorted(maps.Keys(unknown)) {
		if !s.hasScript(ctx, second, sha) { // another proxy may have loaded it
			r.object(Blocks, "%s lacks the script %.12s, whose source no proxy has seen; run limitd mirror reload-scripts", second, sha)
		}
	}
	return nil
}

func (s *Stores) clusterID(ctx context.Context) (string, error) {
	reply, err := s.call(ctx, "RL.CLUSTER", "STATUS")
	fields, _ := reply.([]any)
	for pair := range slices.Chunk(fields, 2) {
		if pair[0] == "cluster_id" {
			return fmt.Sprint(pair[len(pair)-1]), nil
		}
	}
	return "", err
}

func (s *Stores) hasImported(ctx context.Context, v *survey) bool {
	return slices.ContainsFunc(v.databases(), func(db int) bool {
		source := s.source
		source.DB = db
		return redisimport.IsRecorded(ctx, source, s.limitd)
	})
}

func (s *Stores) hasScript(ctx context.Context, store switches.Store, sha string) bool {
	if store == switches.Redis {
		return slices.Contains(s.board.Redis.ScriptExists(ctx, sha).Val(), true)
	}
	reply, _ := s.call(ctx, "SCRIPT", "EXISTS", sha)
	return fmt.Sprint(reply) == "[1]"
}

func (r *Report) checkProxies() {
	if len(r.Proxies) == 0 {
		r.object(Blocks, noProxies)
		return
	}
	for _, p := range r.Proxies {
		if !strings.EqualFold(p.Redis, r.Proxies[0].Redis) {
			r.object(Blocks, "the proxies know Redis as both %s and %s; give all the same --mirror", r.Proxies[0].Redis, p.Redis)
			return
		}
	}
}

func (r *Report) checkRefused() {
	var names []string
	for _, p := range r.Proxies {
		names = append(names, p.Refused...)
	}
	slices.Sort(names)
	if len(names) > 0 {
		r.object(Warning, "the mirror does not support %s, which a client has sent; a library that needs that, such as bottleneck, must move without the mirror",
			strings.Join(slices.Compact(names), ", "))
	}
}

func (r *Report) checkRows() {
	var total board.Counts
	for _, name := range slices.Sorted(maps.Keys(r.Rows)) {
		row := r.Rows[name]
		total.Add(row.Total)
		if row.Lasting {
			r.object(NeedsForce, "%s does not work in %s", name, row.Error)
		} else if row.Recent.Errors > 0 {
			r.object(NeedsForce, "%s: %d calls of the last minute failed only in %s", name, row.Recent.Errors, row.Error)
		}
		if row.Recent.Drops > 0 {
			r.object(NeedsForce, "%s: %d calls of the last minute did not reach the second store", name, row.Recent.Drops)
		}
		if averagesDiffer(row.Recent) {
			r.object(Warning, "%s: the averages differ, so one store lacks counts, or a client bypasses the proxies", name)
		}
	}
	if total.Calls == 0 && len(r.Proxies) > 0 {
		r.object(Warning, "no call has been mirrored yet, so nothing is known")
	}
	if lost := total.Drops + total.Errors; lost > 0 && r.Answering == switches.Redis {
		r.Notes = append(r.Notes, fmt.Sprintf("%d calls have reached only one store since the proxies started. A later import, or --exact, corrects their keys.", lost))
	}
}

// averagesDiffer reports whether some number of the replies differs by more than their order explains.
func averagesDiffer(c board.Counts) bool {
	const enoughCalls, tolerance, negligible = 100, 0.1, 0.05
	if c.Compared < enoughCalls {
		return false
	}
	for i := range board.MaxNumbers {
		a, b := c.Redis.Numbers[i]/float64(c.Compared), c.Limitd.Numbers[i]/float64(c.Compared)
		if math.Abs(a-b) > max(negligible, tolerance*math.Abs(a), tolerance*math.Abs(b)) {
			return true
		}
	}
	return false
}
