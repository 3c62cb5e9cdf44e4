package main

import (
	"encoding/json"
	"net/http"
	"strings"

	"limitd/client"
)

// further has the fields of the calls that charge nothing, and of fetch.
type further struct {
	Rule, Name, ID, Note, State, Period, URL string
	Units, Over, To                          int64
	ForMS                                    int64 `json:"for_ms"`
	Ended                                    bool
	EndedFrom                                string `json:"ended_from"`
	EndedBefore                              string `json:"ended_before"`
	Values                                   map[string]float64
	Override                                 []string
}

// play makes a call and returns its answer.
func (c *call) play() any {
	result, err := c.perform()
	if d, decided := result.(client.Decision); decided || err != nil {
		return answer(d, err)
	}
	var fields any
	text, _ := json.Marshal(result)
	json.Unmarshal(text, &fields)
	return lowerNames(fields)
}

func lowerNames(value any) any {
	switch parts := value.(type) {
	case []any:
		for i := range parts {
			parts[i] = lowerNames(parts[i])
		}
	case map[string]any:
		lower := map[string]any{}
		for name, part := range parts {
			lower[strings.ToLower(name)] = lowerNames(part)
		}
		return lower
	}
	return value
}

func rows[T any](list []T, err error) (any, error) {
	return map[string]any{"rows": append([]T{}, list...)}, err
}

func warning(text string, err error) (any, error) { return map[string]any{"warning": text}, err }

func count(n int64, err error) (any, error) { return map[string]any{"count": n}, err }

func removed(found bool, err error) (any, error) {
	if found {
		return count(1, err)
	}
	return count(0, err)
}

func (c *call) perform() (any, error) {
	limits, who := c.Client.open(), client.Caller{Policy: c.Policy, Rule: c.Rule, Attrs: c.Attributes}
	ctx, ttl := limits.ctx, millis(c.TTLMS)
	var name, value string
	for name, value = range c.Attributes { // a ban has one
	}
	switch c.Op {
	case "refund":
		return struct{}{}, limits.Refund(ctx, c.request())
	case "reset":
		if c.Rule != "" {
			return struct{}{}, limits.ResetCaller(ctx, who)
		}
		return struct{}{}, limits.Reset(ctx, c.request())
	case "signal":
		return struct{}{}, limits.Signal(ctx, c.Name, c.Values)
	case "fetch":
		return c.fetch()
	case "grant_credits":
		return limits.GrantCredits(ctx, who, client.Grant{Units: c.Units, TTL: ttl, ID: c.ID, Note: c.Note})
	case "list_credits":
		return rows(limits.ListCredits(ctx, who))
	case "revoke_credits":
		return count(limits.RevokeCredits(ctx, who, c.ID, c.Note))
	case "usage":
		return rows(limits.Usage(ctx, client.UsageQuery{
			Policy: c.Policy, Rule: c.Rule, Attrs: c.Attributes, State: c.State, Over: c.Over,
			Period: c.Period, Ended: c.Ended, EndedFrom: c.EndedFrom, EndedBefore: c.EndedBefore,
		}))
	case "set_override":
		return warning(limits.SetOverride(ctx, who, c.Override, ttl, c.Note))
	case "delete_override":
		return removed(limits.DeleteOverride(ctx, who, c.Note))
	case "list_overrides":
		return rows(limits.ListOverrides(ctx, c.Policy))
	case "ban":
		return warning(limits.Ban(ctx, c.Policy, name, value, ttl, c.Note))
	case "unban":
		return removed(limits.Unban(ctx, c.Policy, name, value, c.Note))
	case "list_bans":
		return rows(limits.ListBans(ctx, c.Policy))
	}
	d, err := c.run()
	if err == nil && c.Refund {
		err = c.refund(d.ID)
	}
	return d, err
}

func (c *call) refund(id string) (err error) {
	limits, r := c.Client.open(), c.request()
	r.ID = id
	switch {
	case c.Policy == "":
		err = limits.Refund(limits.ctx, r)
	case c.Op == "take":
		_, err = limits.RefundCheck(limits.ctx, r)
	default:
		_, err = limits.RefundHold(limits.ctx, r)
	}
	return err
}

func (c *call) fetch() (any, error) {
	paced := http.Client{Transport: &client.Transport{
		Client:   c.Client.open().Client,
		Describe: func(*http.Request) client.Request { return c.request() },
	}}
	res, err := paced.Get(c.URL)
	if err != nil {
		return nil, err
	}
	return map[string]any{"status": res.StatusCode}, res.Body.Close()
}
