package httpapi

import (
	"testing"

	"limitd/internal/auth"
)

func TestCallerLinksHoldNoSecret(t *testing.T) {
	a := newAPI(t, paidPolicy+"\n[[policy.careless.rule]]\nname = 'r'\nby = 'token'\nlimits = '1/1h'\n")
	a.addUsers(auth.User{Name: "all", May: auth.MayAll}, auth.User{Name: "one", May: auth.MayRead, Policies: []string{"careless"}})
	for _, user := range []string{"all", "one"} {
		login := "Authorization: Bearer " + user + ":pw"
		a.send("/console/api/caller", `{"key":"token=hunter2"}`, login).want(200, `],"key":"token=sha256:`)
		for _, key := range []string{"hunter2", "hunter2=", "tokn=hunter2", "token=sha256:hunter2", "customer=c token=hunter2 x"} {
			a.send("/console/api/caller", `{"key":"`+key+`"}`, login).want(400, "!hunter2")
		}
	}
}

func TestConsoleOffersOnlyWhatTheUserMayDo(t *testing.T) {
	a := newAPI(t, paidPolicy)
	a.addUsers(
		auth.User{Name: "viewer", May: auth.MayRead},
		auth.User{Name: "sam", May: auth.MayRead | auth.MaySupport},
		auth.User{Name: "tenant", May: auth.MayRead | auth.MayPolicy, Policies: []string{"paid"}},
		auth.User{Name: "owner", May: auth.MayRead | auth.MayPolicy},
	)
	for _, c := range []struct {
		user, banUnder, mayAct string
		validate               int
	}{
		{"viewer", `[]`, "false", 403},
		{"sam", `["paid","*"]`, "true", 403},
		{"tenant", `["paid"]`, "true", 403},
		{"owner", `["paid","*"]`, "true", 200},
	} {
		login := "Authorization: Bearer " + c.user + ":pw"
		a.send("/console/api/caller", `{"key":"customer=c ip=192.0.2.1"}`, login).want(200, `"key":"customer=c","ban_under":`+c.banUnder, `"may_act":`+c.mayAct)
		a.send("/console/api/validate", "[policy]", login).want(c.validate)
	}
	a.send("/console/api/v1/bans", `{"policy":"paid","key":"customer=c"}`).want(401, "Bearer")
	a.send("/console/api/v1/bans", `{"policy":"paid","key":"customer=c"}`, "Authorization: Bearer viewer:pw").want(403)
}
