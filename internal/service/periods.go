package service

import (
	"errors"
	"slices"
	"time"

	"limitd/internal/auth"
	"limitd/limiter"
)

// Limits of a [Statement]. Under a daily and a monthly limit, the rows still reach the previous month.
const (
	statementDays = 400
	statementRows = 40
)

// Statement is what a caller is billed under one rule.
type Statement struct {
	Periods     []Period        `json:"periods"`     // newest first
	Adjustments []limiter.Event `json:"adjustments"` // that the feed retains, oldest first
	More        bool            `json:"more"`        // there may be earlier periods within statementDays
}

// Period is a total.
type Period struct {
	limiter.Usage
	Open bool `json:"open"`
}

// StatementOf returns a caller's recent totals under a rule with keep, and their adjustments.
func (s *Service) StatementOf(u *auth.User, who Caller) (x Statement, err error) {
	if err := s.mayListNow(u); err != nil {
		return x, err
	}
	if who.Rule == "" || len(who.Attrs) == 0 {
		return x, errors.New("a rule and a key are required")
	}
	now := s.full.Date().UTC()
	for days := -1; days <= statementDays && !x.More; days++ { // in the limit's time zone, it may be tomorrow
		query := limiter.UsageQuery{Rule: who.Rule, Attrs: who.Attrs, Period: now.AddDate(0, 0, -days).Format(time.DateOnly)}
		rows, _, err := s.Usage(u, who.Policy, query)
		if err != nil {
			return x, err
		}
		for _, row := range rows {
			listed := slices.ContainsFunc(x.Periods, func(p Period) bool { return p.Limit == row.Limit && p.PeriodEnd.Equal(*row.PeriodEnd) })
			if !listed && len(x.Periods) == statementRows {
				x.More = true
			} else if !listed {
				x.Periods = append(x.Periods, Period{Usage: row, Open: row.PeriodEnd.After(now)})
			}
		}
	}
	if x.Periods == nil {
		return x, nil
	}
	other := func(e *limiter.Event) bool {
		return e.Type != "adjust" || e.Rule != who.Rule || e.Key != x.Periods[0].Key
	}
	feed, err := s.Events(u, EventQuery{Policy: who.Policy, Attrs: who.Attrs, Last: true, Count: limiter.MaxEventPage, skip: other}, nil)
	x.Adjustments = feed.Events
	return x, err
}
