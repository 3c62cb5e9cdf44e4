package service

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/service/metrics"
	"limitd/internal/store/data"
	"limitd/limiter"
)

const (
	overviewKeys     = 100
	overviewPolicies = 200
	rateSeconds      = 5
)

// Overview is what the console and `limitd top` show.
type Overview struct {
	Rates
	Time          int64                 `json:"time"` // the Unix second at which each history ends
	Node          string                `json:"node"`
	Problem       string                `json:"problem"`                // why this node cannot admit calls
	Conflicts     []string              `json:"conflicts,omitzero"`     // Raft IDs of the nodes with another history that this node hears
	CriticalZone  string                `json:"critical_zone,omitzero"` // see admin.Status
	Shard         *ShardOverview        `json:"shard,omitzero"`         // nil unless the cluster is a shard
	Leader        *LeaderOverview       `json:"leader,omitzero"`        // nil unless this node knows when the leader took over
	PolicyVersion int64                 `json:"policy_version"`
	Nodes         []NodeOverview        `json:"nodes"`
	Policies      []PolicyOverview      `json:"policies"` // most denials first
	Keys          []KeyOverview         `json:"keys"`
	Budgets       []limiter.BudgetState `json:"budgets"`
	Busiest       []BusyKey             `json:"busiest_keys"`
	Scripts       []limiter.Script      `json:"scripts"` // most time first
	Databases     []limiter.Database    `json:"databases"`
}

// LeaderOverview says which node leads, and how long ago it took over.
type LeaderOverview struct {
	ID    string `json:"id"`
	AgeMS int64  `json:"age_ms"`
}

// ShardOverview says which shard an Overview covers.
type ShardOverview struct {
	Number int  `json:"number"`
	Serves bool `json:"serves"` // false while it waits for a split or a repair
}

// BusyKey is about how many calls have named a plain key. Its text has passed through policy.Quote.
type BusyKey struct {
	DB    uint8  `json:"db"`
	Key   string `json:"key"`
	Calls int64  `json:"calls"`
}

// Rates are calls per second over the last rateSeconds.
type Rates struct {
	Allowed  float64 `json:"allowed_per_second"`
	Denied   float64 `json:"denied_per_second"`
	Commands float64 `json:"commands_per_second"` // scripts and data commands, which are neither
}

// NodeOverview is one member.
type NodeOverview struct {
	Rates
	ID        string          `json:"id"`
	Role      string          `json:"role"`
	Address   string          `json:"address"`
	Version   string          `json:"version"`
	Applied   uint64          `json:"applied"`
	Reachable bool            `json:"reachable"`
	Started   int64           `json:"started_ms"`
	History   limiter.History `json:"history,omitzero"`
	Vitals    *limiter.Vitals `json:"vitals,omitzero"`
	DiskLow   bool            `json:"disk_low"`
}

// PolicyOverview counts a policy's recent checks on all nodes.
type PolicyOverview struct {
	Name string `json:"name"`
	limiter.PolicyStats
}

// KeyOverview is a most-denied key. Its text has passed through policy.Quote.
type KeyOverview struct {
	Key        string            `json:"key"`
	Policy     string            `json:"policy"`
	Rule       string            `json:"rule"`
	Mode       string            `json:"mode"`
	Denied     int64             `json:"denied"`
	Attributes map[string]string `json:"attributes,omitzero"` // that lead to a policy's key, if they can be recovered
}

// Overview summarises the Report of one policy or all. It needs no leader.
func (s *Service) Overview(u *auth.User, name string, ns uint8) (Overview, error) {
	report, err := s.Report(u, name, ns, overviewKeys, true)
	if err != nil {
		return Overview{}, err
	}
	members, err := s.Nodes(u)
	doc, version := s.Policies()
	status := s.Status()
	o := Overview{
		Time: report.Until, Node: status.ID, PolicyVersion: version, Nodes: []NodeOverview{},
		Policies: sumPolicies(report), Keys: describeKeys(doc, report.Top), Budgets: s.Budgets(u),
		Busiest: []BusyKey{}, Scripts: append([]limiter.Script{}, report.Scripts...), Databases: s.Databases(u),
	}
	for _, k := range report.Busiest[:min(len(report.Busiest), overviewKeys)] {
		o.Busiest = append(o.Busiest, BusyKey{DB: k.NS, Key: policy.Quote(k.Key), Calls: k.Calls})
	}
	if problem := status.NotReady(); problem != nil {
		o.Problem = problem.Error()
	}
	o.CriticalZone = status.CriticalZone
	if status.LeaderAgeKnown {
		o.Leader = &LeaderOverview{ID: status.LeaderID, AgeMS: status.LeaderAge.Milliseconds()}
	}
	if shard := s.Shard(); shard != nil {
		o.Shard = &ShardOverview{Number: shard.Self, Serves: shard.Serves()}
	}
	for entry := range strings.FieldsSeq(status.Conflicts) {
		raftID, _, _ := strings.Cut(entry, "@")
		o.Conflicts = append(o.Conflicts, raftID)
	}
	for _, m := range members {
		n, reachable := report.Nodes[m.ID]
		delete(report.Nodes, m.ID) // a node that is being replaced is listed twice
		if n.Vitals != nil && authorizeDocument(u, auth.MayRead) != nil {
			n.Vitals.Webhooks = nil // one may serve any policy
		}
		rates := Rates{rate(n.History.Allowed), rate(n.History.Denied), rate(n.History.Commands)}
		o.Commands += rates.Commands
		o.Allowed, o.Denied = o.Allowed+rates.Allowed, o.Denied+rates.Denied
		if reachable || (m.Role != "none" && m.Role != "spare") {
			o.Nodes = append(o.Nodes, NodeOverview{rates, m.ID, m.Role, m.Resp, m.Version, m.Applied, reachable, n.Started, n.History, n.Vitals, m.DiskLow})
		}
	}
	return o, err
}

// trafficCommands lists, by their names in the metrics, the commands that the overview shows besides the data commands.
var trafficCommands = []string{
	"rl.take", "rl.takeall", "rl.check", "rl.reserve", "rl.lease", "cl.throttle",
	"http.take", "http.check", "http.lease", "http.auth", "grpc.ratelimit",
	"eval", "evalsha", "eval_ro", "evalsha_ro", "fcall", "fcall_ro", "exec", "del", "unlink", "exists", "type", "ttl", "pttl",
}

func isTraffic(command string) bool {
	return slices.Contains(trafficCommands, command) || slices.ContainsFunc(data.Commands, func(c *data.Command) bool { return c.Name == command })
}

// ReportWebhooks makes this node's part of an overview include what read returns.
func (s *Service) ReportWebhooks(read func() []limiter.WebhookVitals) { s.webhooks.Store(&read) }

// vitals is this node's part of an overview.
func (s *Service) vitals() limiter.Vitals {
	status := s.Status()
	v := limiter.Vitals{
		Errors: map[string]uint64{}, Latency: make([]uint64, metrics.LatencyBuckets), Commands: map[string]limiter.CommandVitals{},
		RSS: metrics.ReadMemory().RSS, DiskFree: status.DiskFree, LagMS: status.Lag.Milliseconds(),
	}
	if read := s.webhooks.Load(); read != nil {
		v.Webhooks = (*read)()
	}
	maps.Copy(v.Errors, s.Metrics.ErrorCodes())
	for name, c := range s.Metrics.AllCommands() {
		upTo, calls := c.Spread()
		if calls > 0 && isTraffic(name) {
			v.Commands[name] = limiter.CommandVitals{Errors: c.Errors.Load(), Latency: upTo[:]}
			for i, n := range upTo {
				v.Latency[i] += n
			}
		}
	}
	return v
}

// Abilities tell the console which controls to offer. Each call is still authorized.
type Abilities struct {
	Act          bool `json:"act"`        // on the callers of the user's policies
	ActOnAll     bool `json:"act_on_all"` // ban under all policies
	ReadDocument bool `json:"read_document"`
	EditDocument bool `json:"edit_document"`
	DeleteKeys   bool `json:"delete_keys"`
}

// AbilitiesOf returns what u may do.
func AbilitiesOf(u *auth.User) Abilities {
	return Abilities{
		Act:          u.Authorize(auth.MayAct) == nil,
		ActOnAll:     authorizeDocument(u, auth.MayAct) == nil,
		ReadDocument: authorizeDocument(u, auth.MayRead|auth.MayPolicy) == nil,
		EditDocument: authorizeDocument(u, auth.MayPolicy) == nil,
		DeleteKeys:   u.Authorize(auth.MayLimit|auth.MayData) == nil,
	}
}

func rate(perSecond []uint64) (sum float64) {
	for _, n := range perSecond[max(0, len(perSecond)-rateSeconds):] {
		sum += float64(n)
	}
	return sum / rateSeconds
}

func sumPolicies(report limiter.Report) []PolicyOverview {
	all, index := []PolicyOverview{}, map[string]int{}
	for _, n := range report.Nodes {
		for name, stats := range n.Policies {
			if _, seen := index[name]; !seen {
				index[name] = len(all)
				all = append(all, PolicyOverview{Name: name})
			}
			all[index[name]].Add(stats)
		}
	}
	slices.SortFunc(all, func(a, b PolicyOverview) int {
		return cmp.Or(cmp.Compare(b.Denied, a.Denied), cmp.Compare(a.Name, b.Name))
	})
	return all[:min(len(all), overviewPolicies)]
}

func describeKeys(doc *policy.Document, top []limiter.DeniedKey) []KeyOverview {
	keys := []KeyOverview{}
	for _, d := range top {
		k := KeyOverview{Key: d.Text(), Policy: d.Policy, Rule: d.Rule, Mode: d.Mode.String(), Denied: d.Count}
		if d.Policy == "" {
			k.Key = policy.Quote(d.Key)
		} else if p := doc.Policies[d.Policy]; p != nil {
			if attrs, ok := p.AttrsOf(d.Rule, d.Key); ok {
				k.Attributes = map[string]string{}
				for _, a := range attrs {
					k.Attributes[string(a.Name)] = policy.Quote(a.Value)
				}
			}
		}
		keys = append(keys, k)
	}
	return keys
}
