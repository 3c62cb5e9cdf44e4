package service

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/request"
	"limitd/limiter"
)

// mayList is what it takes to read about callers.
const mayList = auth.MayRead | auth.MayAct

// current refuses a listing of this node's state if that may be far behind.
func (s *Service) current() error {
	switch {
	case s.full == nil:
		return errNoPolicies
	case !s.full.Current():
		return &CallError{limiter.TryAgain, "TRYAGAIN this node is not in contact with a leader, so its listing could be incomplete; retry, or ask another node"}
	}
	return nil
}

func (s *Service) mayListNow(u *auth.User) error { return cmp.Or(u.Authorize(mayList), s.current()) }

func (s *Service) listedPolicy(u *auth.User, name string) (*policy.Policy, error) {
	if err := s.mayListNow(u); err != nil {
		return nil, err
	}
	return s.appliedPolicy(u, mayList, name)
}

// sees reports whether u may see a ban or an event of a policy, which may be all of them.
func sees(u *auth.User, name string) bool {
	if name == policy.AllPolicies || name == "" {
		return authorizeDocument(u, 0) == nil
	}
	return u.MayUsePolicy(name)
}

// Bans returns a page of the bans that apply to a policy, or of all if name is empty, and the
// next cursor, as Scan does. With [policy.AllPolicies] it lists only those under all policies.
func (s *Service) Bans(u *auth.User, name string, cursor uint64) ([]limiter.Ban, uint64, error) {
	if err := s.mayListNow(u); err != nil {
		return nil, 0, err
	}
	if name != "" && name != policy.AllPolicies {
		if _, err := s.appliedPolicy(u, mayList, name); err != nil {
			return nil, 0, err
		}
	}
	list, next := s.full.Bans(cursor)
	return append([]limiter.Ban{}, slices.DeleteFunc(list, func(b limiter.Ban) bool {
		return !sees(u, b.Policy) || name != "" && b.Policy != name && b.Policy != policy.AllPolicies
	})...), next, nil
}

// Usage returns a page of a policy's usage, and the next cursor, as Scan does.
func (s *Service) Usage(u *auth.User, name string, q limiter.UsageQuery) ([]limiter.Usage, uint64, error) {
	p, err := s.listedPolicy(u, name)
	if err == nil && q.Ranged() {
		p, err = s.exportedPolicy(u, name)
	}
	if err != nil {
		return nil, 0, err
	}
	rows, next, err := s.full.Usage(p, q)
	return append([]limiter.Usage{}, rows...), next, err
}

// exportedPolicy is listedPolicy for a listing that must not miss even the last moment's changes.
func (s *Service) exportedPolicy(u *auth.User, name string) (*policy.Policy, error) {
	switch status := s.full.CatchUp(); status {
	case limiter.OK:
		return s.listedPolicy(u, name)
	case limiter.TryAgain:
		return nil, &CallError{status, "TRYAGAIN this node could not catch up with a leader, so its export could be incomplete; retry, or ask another node"}
	default:
		return nil, &CallError{status, "ERR the leader's release cannot list totals by the end of their period; finish the upgrade"}
	}
}

// maxLookupRows bounds each list of a [Lookup].
const maxLookupRows = 1000

// Lookup is what all policies hold about one caller.
type Lookup struct {
	Bans      []limiter.Ban      `json:"bans"`
	Overrides []limiter.Override `json:"overrides"`
	Usage     []limiter.Usage    `json:"usage"`
	Rules     []CallerRule       `json:"rules"`
}

// CallerRule is a rule that has a key for the caller, whether or not they have used it.
type CallerRule struct {
	Policy       string   `json:"policy"`
	Rule         string   `json:"rule"`
	Key          string   `json:"key"`
	Limits       []string `json:"limits"` // of the default tier
	TakesCredits bool     `json:"takes_credits"`
}

// LookUp finds a caller in the policies that u may use. The attributes may be a printed key.
func (s *Service) LookUp(u *auth.User, attrs []policy.Attr) (Lookup, error) {
	x := Lookup{[]limiter.Ban{}, []limiter.Override{}, []limiter.Usage{}, []CallerRule{}}
	if err := cmp.Or(s.mayListNow(u), policy.CheckAttrs(attrs)); err != nil {
		return x, err
	}
	if len(attrs) == 0 {
		return x, errors.New("give at least one attribute, as name=value")
	}
	x.Bans = append(x.Bans, slices.DeleteFunc(s.full.BansOn(attrs), func(b limiter.Ban) bool { return !sees(u, b.Policy) })...)
	doc, _ := s.Policies()
	for _, name := range doc.Names() {
		p, before := doc.Policies[name], len(x.Rules)
		for i := 0; i < len(p.Rules) && u.MayUsePolicy(name) && len(x.Rules) < maxLookupRows; i++ {
			if key, err := p.KeyOf(p.Rules[i], attrs); err == nil {
				rule := CallerRule{name, p.Rules[i].Name, policy.FormatKey(key), []string{}, p.Rules[i].TakesCredits()}
				for _, l := range p.Rules[i].Limits {
					rule.Limits = append(rule.Limits, l.String())
				}
				x.Rules = append(x.Rules, rule)
			}
		}
		if len(x.Rules) > before {
			rows, _, _ := s.full.Usage(p, limiter.UsageQuery{Attrs: attrs})
			x.Usage, x.Overrides = append(x.Usage, rows...), append(x.Overrides, s.full.OverridesOn(p, attrs)...)
		}
	}
	return x, nil
}

// EventQuery selects events. Its zero value asks for the oldest that are retained.
type EventQuery struct {
	Policy string        // also selects changes of the document, and bans under all policies
	Attrs  []policy.Attr // that the event's key must have
	After  int64         // the last ID that the reader has
	Since  string        // the longest age, such as 1h
	Count  int64         // 0: 100
	Last   bool          // return the newest Count events, not the oldest
	Wait   time.Duration // for an event, if there is none yet

	skip func(*limiter.Event) bool // events that do not count towards Count; may be nil
}

// eventPoll is how often a waiting reader looks at this node's state.
const eventPoll = 50 * time.Millisecond

// Events returns the next page of the feed that u may see. Closing cancel ends a wait.
func (s *Service) Events(u *auth.User, q EventQuery, cancel <-chan struct{}) (limiter.EventPage, error) {
	q.Count = cmp.Or(q.Count, 100)
	switch {
	case q.Count < 1 || q.Count > limiter.MaxEventPage:
		return limiter.EventPage{}, fmt.Errorf("COUNT must be 1 to %d", limiter.MaxEventPage)
	case q.Wait < 0 || q.Wait > limiter.MaxWait:
		return limiter.EventPage{}, fmt.Errorf("WAIT must be at most %v", limiter.MaxWait)
	case q.Policy != "":
		if _, err := s.appliedPolicy(u, mayList, q.Policy); err != nil {
			return limiter.EventPage{}, err
		}
	}
	all := limiter.EventPage{Events: []limiter.Event{}, Missed: []string{}, Next: q.After}
	timeout := time.After(q.Wait)
	for {
		if err := s.readEvents(u, &q, &all); err != nil {
			return limiter.EventPage{}, err
		}
		switch found := len(all.Events)+len(all.Missed) > 0; {
		case all.More && (q.Last || len(all.Events) < int(q.Count) && !found):
		case found || q.Wait == 0 || !s.awaitEvent(all.Next, timeout, cancel):
			return all, nil
		default:
			u = s.Users.Current(u)
		}
	}
}

// readEvents adds the next part of the feed to a page.
func (s *Service) readEvents(u *auth.User, q *EventQuery, all *limiter.EventPage) error {
	count := q.Count
	if q.Last {
		count = limiter.MaxEventPage
	}
	reply, err := s.Run(u, command(&request.Events{After: all.Next, Since: q.Since, Count: count, Policy: q.Policy, Attrs: request.AttrsOf(q.Attrs)}))
	var page limiter.EventPage
	if err == nil {
		err = json.Unmarshal([]byte(reply.Text), &page)
	}
	if all.Next == q.After { // later parts begin where this reader has just been
		all.Missed = append(all.Missed[:0], page.Missed...)
	}
	all.Events = append(all.Events, slices.DeleteFunc(page.Events, func(e limiter.Event) bool { return !seesEvent(u, &e) || q.skip != nil && q.skip(&e) })...)
	all.Events, all.Next, all.More = all.Events[max(0, len(all.Events)-int(q.Count)):], page.Next, page.More
	return err
}

func seesEvent(u *auth.User, e *limiter.Event) bool {
	if e.Policy == "" && e.Type != limiter.EventPolicy && e.Rule == "" { // on a plain key
		return u.MayUse(policy.Unquote(e.Key))
	}
	return sees(u, e.Policy)
}

// awaitEvent reports whether this node has applied an event after id before the wait is over.
func (s *Service) awaitEvent(id int64, timeout <-chan time.Time, cancel <-chan struct{}) bool {
	for {
		select {
		case <-timeout:
			return false
		case <-cancel:
			return false
		case <-time.After(eventPoll):
		}
		if s.full != nil && s.full.LastEvent() > id {
			return true
		}
	}
}
