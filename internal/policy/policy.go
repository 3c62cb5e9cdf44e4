// Package policy reads the policy document and turns a call's attributes into the rules,
// keys and costs that apply to it.
//
// The package is pure: it has no clock, I/O or counters. [Parse] compiles a document, which
// is then read-only and shared. [Plan.Make] normalises attributes and matches rules. Package
// limiter decides a plan against the replicated state, with the arithmetic of [Penalty],
// [Ratio], [Adaptive] and [Shed]. docs/policy-reference.md describes the document.
//
// go-toml parses the document, but toml.go builds the tree, because the library's Unmarshal takes
// quadratic time on large tables.
package policy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"limitd/algo"
)

// Limits of a document and of a call.
const (
	MaxDocument   = 2 << 20 // bytes
	MaxPolicies   = 10_000
	MaxRules      = 256  // of a policy
	MaxLimits     = 8    // of a rule, tier or override
	MaxBy         = 8    // attributes of a key
	MaxSteps      = 16   // durations in block or gaps
	MaxPatterns   = 256  // globs of a matcher, and tables of a condition
	MaxName       = 64   // bytes of any name
	MaxAttributes = 64   // of a policy, and of a call
	MaxValue      = 4096 // bytes of an attribute's value
	MaxMatched    = 32   // rules that apply to one call
)

// Document is a compiled policy document.
type Document struct {
	Policies map[string]*Policy
	Adaptive map[string][]*Rule  // by signal
	Budgets  map[string][]*Rule  // by budget
	Signals  map[string][]string // the policies that use each

	byScope map[string]*Rule // see RuleOf

	UsesAlways   bool // a rule has charge = "always", which older releases cannot read
	NeedsLevel4  bool // it has another key or limit that they cannot read
	NeedsLevel5  bool // it has refunds, regional, notify_left or path:lower
	NeedsLevel6  bool // it has bill or on_expiry
	HasRegional  bool
	ChargesHolds bool     // a policy has on_expiry = "charge"
	Unsafe       Problems // settings that [Load] has dropped, because they would switch limits off
	Warnings     Problems // valid settings that limit less than they seem to
}

// Names returns the names of the policies, sorted.
func (d *Document) Names() []string { return slices.Sorted(maps.Keys(d.Policies)) }

// Sharing returns a policy's name and those of the policies that share the budget of its
// rule. An empty rule stands for all rules with by.
func (d *Document) Sharing(policy, rule string) []string {
	names := []string{policy}
	for _, r := range cmp.Or(d.Policies[policy], &Policy{}).Rules {
		if r.Name == rule || rule == "" && r.by != nil {
			for _, other := range d.Budgets[r.Budget] {
				names = append(names, other.Policy)
			}
		}
	}
	return names
}

// Policy is a named list of rules.
type Policy struct {
	Name           string
	OnError        OnError
	OnExpiry       OnExpiry
	Durability     Durability
	Headers        Headers
	Refunds        bool              // a check with an ID stores what a refund needs
	Regional       int64             // the share of each limit that a non-voter may admit, in percent; 0: none
	RequestHeaders map[string]string // forward-auth: attribute to HTTP header
	RequestQuery   map[string]string // forward-auth: attribute to query parameter
	Rules          []*Rule

	attrs  []attribute // declared or used
	index  map[string]int
	exempt condition

	exemptUses, enforcedUses attrSet
}

// Rule returns a rule by name. The error does not repeat the name, which may be a misplaced secret.
func (p *Policy) Rule(name string) (*Rule, error) {
	var names []string
	for _, r := range p.Rules {
		if r.Name == name {
			return r, nil
		}
		names = append(names, r.Name)
	}
	return nil, fmt.Errorf("policy %s has no such rule; %s", p.Name, suggest(name, names))
}

// TypeOf returns an attribute's type, such as "ip", or "" if the policy does not use it.
func (p *Policy) TypeOf(name string) string {
	if i, ok := p.index[name]; ok {
		return kindNames[p.attrs[i].kind]
	}
	return ""
}

// Enforces reports whether an attribute can decide a call. A bad value of another one, which
// only shadow and flag rules use, must not fail it.
func (p *Policy) Enforces(name string) bool {
	i, used := p.index[name]
	return used && p.enforcedUses&(1<<i) != 0
}

// AttributeNames returns the attributes that the policy declares or uses, sorted.
func (p *Policy) AttributeNames() []string { return slices.Sorted(maps.Keys(p.index)) }

// Rule is one rule of a policy.
type Rule struct {
	Terms
	Policy   string
	Name     string
	Budget   string
	Reason   Reason
	Mode     Mode
	Limits   []algo.Limit // with tiers: of the default tier
	MaxCost  int64        // -1: none
	Adaptive *Adaptive
	Shed     *Shed
	Billing

	// Scope is the prefix of the rule's keys, and the whole key of a rule without by.
	// OwnScope differs from it only for a budget, whose Scope other rules share.
	Scope, OwnScope []byte
	ScopeHash       uint64

	by           [][]field // each with its alternatives
	when, unless condition
	uses         attrSet
	replaces     []string
	missing      missing
	tierBy       int // attribute, if tiers is set
	tiers        map[string][]algo.Limit
	costAttr     int    // if CostAttribute is set
	rollout      int64  // share of the keys, in millionths
	keyShape     string // by, with the attribute types
	concurrent   bool   // some tier has a concurrent limit
}

// Global reports whether all callers share one counter and one set of limits.
func (r *Rule) Global() bool { return len(r.by) == 0 && r.tiers == nil }

// Terms is the part of a rule that settling a hold needs. A hold stores a copy, so that it
// settles under the version that admitted it. Durations are in nanoseconds.
type Terms struct {
	Charge         Charge
	Cost           int64  // a fixed cost, or -1
	CostAttribute  string // or the attribute that holds the cost
	ResetOnSuccess bool
	Block, Gaps    []int64
	Forget         int64
	Ratio          Ratio // Window is 0 without failure_ratio
}

// OneAttempt reports whether a key may have only one open attempt, because its failure would start a gap.
func (t *Terms) OneAttempt() bool { return t.Gaps != nil && t.Charge == ChargeFailure }

// The values of these types are stored or sent between nodes: never renumber.
type (
	// OnError says what a node does when the cluster cannot decide.
	OnError uint8
	// Headers says which rate limit headers an HTTP response carries.
	Headers uint8
	// Charge says when a rule's cost is charged.
	Charge uint8
	// Mode says what happens to a call that a rule would deny.
	Mode uint8
	// Reason classifies a decision.
	Reason uint8

	missing uint8
)

// Durability says whether the checks of a policy wait for their commit.
type Durability uint8

const (
	Inherit Durability = iota // as the user's other calls do
	Sync
	Async
)

// OnExpiry says what becomes of a hold that nobody settles.
type OnExpiry uint8

const (
	ExpiryFrees OnExpiry = iota
	ExpiryCharges
)

const (
	FailClosed OnError = iota
	FailOpen
	FailLocal
)

const (
	AllHeaders Headers = iota
	RetryAfterOnly
	NoHeaders
)

const (
	ChargeNow Charge = iota
	ChargeCommit
	ChargeFailure
	ChargeForce
	ChargeAlways
)

const (
	Enforce Mode = iota
	Shadow
	Flag
)

const (
	Rate Reason = iota
	Quota
	Budget
	Overload
	Blocked
	OK
	Exempt
	Degraded
	Banned
)

const (
	missingError missing = iota
	missingSkip
	missingShared
)

var (
	onErrorNames  = []string{"closed", "open", "local"}
	onExpiryNames = []string{"free", "charge"}
	headerNames   = []string{"all", "retry-after", "none"}
	chargeNames   = []string{"now", "commit", "failure", "force", "always"}
	modeNames     = []string{"enforce", "shadow", "flag"}
	reasonNames   = []string{"rate", "quota", "budget", "overload", "blocked", "ok", "exempt", "degraded", "banned"}
	missingNames  = []string{"error", "skip", "shared"}

	durabilityNames = []string{"sync", "async"}
)

// Spent reports whether a cost is recorded even if it does not fit.
func (c Charge) Spent() bool { return c == ChargeForce || c == ChargeAlways }

// Deferred reports whether a call with a hold is charged when that is settled.
func (c Charge) Deferred() bool { return c == ChargeCommit || c == ChargeFailure }

func (m Mode) String() string    { return nameOf(modeNames, m) }
func (r Reason) String() string  { return nameOf(reasonNames, r) }
func (h Headers) String() string { return nameOf(headerNames, h) }

func nameOf[T ~uint8](names []string, v T) string {
	if int(v) < len(names) {
		return names[v]
	}
	return "unknown"
}
