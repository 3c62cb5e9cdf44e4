package policy

import (
	"regexp"
	"slices"
	"strings"
)

// These match two errors of a [Plan], which reach another node only as text. The SDKs match the first too.
var (
	needsHoldText = regexp.MustCompile(`^(?:ERR )?rule (\S+) counts failures or concurrent calls`)
	missingText   = regexp.MustCompile(`^(?:ERR )?attribute ([^:]+) is missing: rule (\S+) needs it`)
)

// RuleThatNeedsHold returns the rule that an error of a check without a hold blames, or "".
func RuleThatNeedsHold(err error) string {
	m := needsHoldText.FindStringSubmatch(err.Error())
	if m == nil {
		return ""
	}
	return m[1]
}

// ForwardAuthFault explains the error of a forward-auth check if no request could satisfy
// the rule, and otherwise returns "".
func (p *Policy) ForwardAuthFault(err error) string {
	if rule := RuleThatNeedsHold(err); rule != "" {
		return "rule " + rule + " counts failures or concurrent calls, which a gateway cannot report; use an SDK's middleware with settle"
	}
	m := missingText.FindStringSubmatch(err.Error())
	if m == nil {
		return ""
	}
	supplied := func(name string) bool {
		return slices.Contains([]string{"ip", "method", "host", "path"}, name) || p.RequestHeaders[name] != "" || p.RequestQuery[name] != ""
	}
	if slices.ContainsFunc(strings.Split(m[1], " or "), supplied) {
		return ""
	}
	return "rule " + m[2] + " needs the attribute " + m[1] + ", which is in neither request_headers nor request_query"
}
