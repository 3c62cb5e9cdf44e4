package service

import (
	"cmp"
	"fmt"
	"time"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/limiter"
)

// Limits of reviews.
const (
	maxReviews    = 2               // at once on a node
	maxReviewTime = 2 * time.Second // of waiting for its turn, and again of counting
	maxWarnings   = 100             // of each type
)

// Review is what a change of the policy document does beyond what it says.
type Review struct {
	Version  int64     `json:"version"` // in force
	Warnings []Warning `json:"warnings"`
}

// Warning is one finding of a review.
//
// It has one of these types:
//
//   - document: a setting limits less than it seems to, such as cost = 0, or a rule without bill
//     has each unit in several totals.
//   - policies: policies are removed.
//   - overrides, credits, totals: these no longer apply, or are hidden.
//   - bans: a policy no longer uses a banned attribute. After renaming an attribute, add its bans
//     again.
//   - periods: calendar counters start from zero.
//   - incomplete: more may be affected, because the node stopped counting after 2 s or has no
//     leader.
type Warning struct {
	Type    string `json:"type"`
	Message string `json:"message"`
}

// The types of warnings.
const (
	WarnDocument   = "document"   // a setting limits less than it seems to
	WarnPolicies   = "policies"   // they are removed
	WarnOverrides  = "overrides"  // they are lifted
	WarnBans       = "bans"       // they are stranded
	WarnCredits    = "credits"    // they are stranded, or a tier ceases to take them
	WarnTotals     = "totals"     // they are hidden, stay under an old key, or get other periods
	WarnPeriods    = "periods"    // calendar counters start from zero
	WarnIncomplete = "incomplete" // there may be more than the others say
)

// ReviewPolicies returns the warnings that SetPolicies would cause. The error for an invalid
// document is a [policy.Problems].
func (s *Service) ReviewPolicies(u *auth.User, text []byte) (Review, error) {
	return s.review(u, false, func() (*policy.Document, error) { return policy.Parse(text) })
}

// ReviewRollBack returns the warnings that RollBack would cause.
func (s *Service) ReviewRollBack(u *auth.User, version int64) (Review, error) {
	return s.review(u, false, func() (*policy.Document, error) { return s.storedDocument(u, version) })
}

// SetPoliciesWithWarnings is SetPolicies with a review of what it has done.
func (s *Service) SetPoliciesWithWarnings(u *auth.User, text []byte, ifVersion int64, message string) (Review, error) {
	if err := cmp.Or(authorizeDocument(u, auth.MayPolicy), CheckMessage(message)); err != nil {
		return Review{}, err
	}
	review, err := s.review(u, true, func() (*policy.Document, error) { return policy.Parse(text) })
	if err == nil {
		review.Version, err = s.SetPolicies(u, text, ifVersion, message)
	}
	return review, err
}

// RollBackWithWarnings is RollBack with a review of what it has done.
func (s *Service) RollBackWithWarnings(u *auth.User, version int64) (Review, error) {
	if err := authorizeDocument(u, auth.MayPolicy); err != nil {
		return Review{}, err
	}
	review, err := s.review(u, true, func() (*policy.Document, error) { return s.storedDocument(u, version) })
	if err == nil {
		review.Version, err = s.RollBack(u, version)
	}
	return review, err
}

func (s *Service) storedDocument(u *auth.User, version int64) (*policy.Document, error) {
	text, _, err := s.PolicyDocument(u, version)
	if err != nil {
		return nil, err
	}
	return policy.Load([]byte(text))
}

// currentDocument returns the leader's document. One that this node cannot read counts as
// empty, so that it can still be replaced.
func (s *Service) currentDocument(u *auth.User) (*policy.Document, int64, error) {
	text, version, err := s.PolicyDocument(u, AnyVersion)
	if doc, applied := s.Policies(); err != nil || applied == version {
		return doc, version, err
	}
	doc, _ := policy.Load([]byte(text))
	return cmp.Or(doc, &policy.Document{}), version, nil
}

var errReviewsBusy = &CallError{limiter.TryAgain, "TRYAGAIN this node is busy with other reviews of the policies; retry"}

// review compares the current document with the one that load returns. If the change is being
// applied, it words the warnings as done, and other reviews do not stop it.
func (s *Service) review(u *auth.User, applying bool, load func() (*policy.Document, error)) (Review, error) {
	if err := authorizeDocument(u, auth.MayRead|auth.MayPolicy); err != nil {
		return Review{}, err
	}
	if !applying {
		select {
		case s.reviews <- struct{}{}:
			defer func() { <-s.reviews }()
		case <-time.After(maxReviewTime):
			return Review{}, errReviewsBusy
		}
	}
	next, err := load()
	if err != nil {
		return Review{}, err
	}
	current, version, err := s.currentDocument(u)
	if err != nil {
		return Review{}, err
	}
	var settings []string
	for _, p := range append(next.Unsafe, next.Warnings...) {
		settings = append(settings, fmt.Sprintf("line %d: %s", p.Line, p.Text()))
	}
	review := Review{Version: version, Warnings: []Warning{}}
	review.add(WarnDocument, settings)
	s.countLosses(current, next).report(&review, applying)
	return review, nil
}

func (r *Review) add(kind string, messages []string) {
	for _, message := range messages[:min(len(messages), maxWarnings)] {
		r.Warnings = append(r.Warnings, Warning{kind, message})
	}
	if more := len(messages) - maxWarnings; more > 0 {
		r.Warnings = append(r.Warnings, Warning{kind, fmt.Sprintf("and %d more of this kind", more)})
	}
}
