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
	Data       []Comparison         `json:"data"`
	Prefixes   []board.Usage        `json:"prefixes"`
	Objections []Objection          `json:"objections"`
	Notes      []string             `json:"notes"`

	survey  survey
	samples map[int][]*redisimport.Sample // by database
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

const noProxies = "no proxy mirrors this Redis; start them with limitd proxy --mirror"

func (r *Report) object(weight Weight, format string, args ...any) {
	r.Objections = append(r.Objections, Objection{weight, fmt.Sprintf(format, args...)})
}

// Status returns the report. It needs Redis, but not limitd.
func (s *Stores) Status(ctx context.Context) (*Report, error) { return s.status(ctx, nil) }

// status leaves out the keys that match exact.
func (s *Stores) status(ctx context.Context, exact []string) (*Report, error) {
	v, err := s.checkedSurvey(ctx)
	if err != nil {
		return nil, err
	}
	r := newReport(v)
	s.limitd, _ = s.limitd.Settle(ctx) // checkLimitd reports the error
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
	r.checkProxies()
	r.checkFleet()
	r.checkRows()
	r.checkRefused()
	s.checkData(ctx, r, exact, err == nil && (len(r.Proxies) > 0 || v.unwritable != nil))
	return r, nil
}

// newReport sums what the proxies have reported.
func newReport(v survey) *Report {
	r := &Report{
		Proxies: slices.Clone(v.proxies), Rows: map[string]board.Row{}, Data: []Comparison{}, Prefixes: []board.Usage{},
		Objections: []Objection{}, Notes: []string{}, survey: v, samples: map[int][]*redisimport.Sample{},
	}
	r.sumRows()
	r.sumPrefixes()
	return r
}

// checkData compares the data if that is possible. Otherwise, only the proxies can tell that Redis lacks counts.
func (s *Stores) checkData(ctx context.Context, r *Report, exact []string, possible bool) {
	if possible {
		err := s.compare(ctx, r, exact)
		if err == nil && r.survey.Incomplete { // the samples may not have the keys that it concerns
			r.Notes = append(r.Notes, "Redis has missed calls or lost keys while limitd answered. If you accept its counts, the next import loses those.")
		}
		if err == nil {
			return
		}
		r.object(NeedsForce, "the keys of the stores could not be compared: %v", err)
	}
	if r.survey.Incomplete {
		r.object(Warning, "Redis has missed calls or lost keys while limitd answered; limitd mirror status compares the counts when it reaches both stores")
	}
}

func (r *Report) checkFleet() {
	if v := &r.survey; v.Limitd && len(v.proxies) < v.Proxies {
		r.object(Warning, "%d proxies mirrored at the switch, and %d report now; any that run without --mirror stay with limitd", v.Proxies, len(v.proxies))
	}
}

func (r *Report) throttles() bool { return r.Rows["CL.THROTTLE"].Total.Calls > 0 }

// sumPrefixes moves the proxies' prefixes into the report's, without their keys.
func (r *Report) sumPrefixes() {
	for i, p := range r.Proxies {
		for _, u := range p.Prefixes {
			if at := slices.IndexFunc(r.Prefixes, func(sum board.Usage) bool { return sum.DB == u.DB && sum.Prefix == u.Prefix }); at >= 0 {
				r.Prefixes[at].Misses += u.Misses
			} else {
				r.Prefixes = append(r.Prefixes, board.Usage{DB: u.DB, Prefix: u.Prefix, Misses: u.Misses})
			}
		}
		r.Proxies[i].Prefixes = nil
	}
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
			if row.Recent.Refusals > 0 {
				sum.Refusal = row.Refusal
			}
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

func (s *Stores) hasScript(ctx context.Context, store switches.Store, sha string) bool {
	if store == switches.Redis {
		return slices.Contains(s.board.Redis.ScriptExists(ctx, sha).Val(), true)
	}
	reply, _ := s.call(ctx, "SCRIPT", "EXISTS", sha)
	return fmt.Sprint(reply) == "[1]"
}

func (r *Report) checkProxies() {
	if err := r.survey.unwritable; err != nil {
		r.object(Blocks, "Redis refuses writes, so no proxy can report, and no switch works until it accepts them: %v", err)
		return
	}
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
		if row.Recent.Refusals > 0 {
			r.object(Warning, "%s: clients got %d refusals in the last minute from %s", name, row.Recent.Refusals, row.Refusal)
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
