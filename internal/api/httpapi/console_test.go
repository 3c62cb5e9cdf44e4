package httpapi

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/internal/auth"
	"limitd/internal/service"
	"limitd/limiter"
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

func TestOverviewHidesWebhooksFromRestrictedUsers(t *testing.T) {
	a := newAPI(t, "")
	leader := service.New(service.Config{}, a.Leader, oneMember{})
	leader.ReportWebhooks(func() []limiter.WebhookVitals { return []limiter.WebhookVitals{{Name: "crm"}} })
	a.addUsers(auth.User{Name: "all", May: auth.MayRead}, auth.User{Name: "one", May: auth.MayRead, Policies: []string{"login"}})
	a.send("GET /console/api/overview", "", "Authorization: Bearer all:pw").want(200, `"name":"crm"`)
	a.send("GET /console/api/overview", "", "Authorization: Bearer one:pw").want(200, `"vitals"`, "!crm")
}

const denyingPolicies = `
[policy.d]
exempt = { who = "boss" }
rule = [
  { name = "plans", by = "team", missing = "skip", tier_by = "plan", tiers = { pro = ["log:3/1h"], default = ["log:1/1h"] } },
  { name = "dear", by = "shop", missing = "skip", limits = "log:7/1h", cost = 5 },
  { name = "posts", by = "poster", missing = "skip", when = { method = "POST" }, limits = "fixed:1/day" },
  { name = "both", by = "who", missing = "skip", limits = "fixed:1/day", block = "1m" },
  { name = "trial", by = "guest", missing = "skip", limits = "log:1/1h", block = "1h", mode = "flag" },
  { name = "prepaid", by = "payer", missing = "skip", limits = "fixed:0/month", anchor = "since" },
  { name = "bots", by = "client", missing = "skip", when = { suspicion = "certain" }, limits = "0/1m" },
  { name = "visits", by = "client", missing = "skip", limits = "log:1/1h" },
  { name = "tokens", by = "org", missing = "skip", cost = "n", limits = "fixed:0/month" },
  { name = "strangers", by = "visitor", missing = "skip", unless = { verified = "yes" }, limits = "0/1m" },
  { name = "large", by = "big", missing = "skip", when = { method = "POST" }, cost = 5, limits = "2/1m" },
  { name = "paced", by = "buyer", missing = "skip", cost = 5, limits = ["fixed:2/month", "log:5/900h"] },
  { name = "pair", by = ["left", "right"], missing = "skip", limits = "log:1/1h", block = "1h" },
]

[policy.images]
rule = [{ name = "prepaid", by = "artist", limits = "fixed:0/month" }]

[policy.sounds]
rule = [{ name = "prepaid", by = "artist", limits = "fixed:0/month" }]`

func TestCallerPageSaysWhatDenies(t *testing.T) {
	a := newAPI(t, denyingPolicies)
	admit := func(attributes string) {
		t.Helper()
		a.send("/v1/check/d", `{"attributes":{`+attributes+`}}`).want(200)
	}
	says := func(key string, texts ...string) {
		t.Helper()
		a.send("/console/api/caller", `{"key":"`+key+`"}`).want(200, texts...)
	}
	const nothing = `"denials":[]`

	admit(`"team":"t","plan":"pro"`)
	admit(`"team":"t","plan":"pro"`)
	says("team=t", nothing)
	says("team=t plan=free", `"cause":"usage"`)
	admit(`"team":"t","plan":"pro"`)
	says("team=t", `"cause":"usage","limit":"log:3/1h","wait_ms":3600000`)
	a.send("/v1/policies/d/overrides", `{"rule":"plans","key":"team=t","limits":["unlimited"],"ttl":"1h"}`).want(200)
	says("team=t", nothing)
	a.send("/v1/policies/d/overrides", `{"rule":"plans","key":"team=t","limits":["0/1h"],"ttl":"2h"}`).want(200)
	says("team=t", `"cause":"override","limit":"","wait_ms":7200000`)

	admit(`"shop":"s"`)
	says("shop=s", `"cause":"usage"`) // 2 are left

	admit(`"poster":"p","method":"POST"`)
	says("poster=p", `"until":"2027-03-02T00:00:00Z"`, `"only":"calls that meet`)

	admit(`"who":"w"`)
	says("who=w", `"cause":"block"`, `"until":"2027-03-02T00:00:00Z"`) // the quota outlasts the block
	a.send("/v1/bans", `{"policy":"d","key":"who=w"}`).want(200)
	says("who=w", `"denials":[{"policy":"d","rule":"","key":"who=w","cause":"ban","limit":"","wait_ms":-1`)

	a.send("/v1/policies/d/overrides", `{"rule":"both","key":"who=boss","limits":["0/1h"],"ttl":"2h"}`).want(200)
	admit(`"who":"boss"`)
	says("who=boss", nothing, "this key is exempt")

	admit(`"guest":"g"`)
	says("guest=g", nothing, `"state":"blocked"`, "in flag mode")

	says("payer=p", `"cause":"capacity"`, `"wait_ms":-1`)
	a.send("/v1/policies/d/credits", `{"rule":"prepaid","key":"payer=p","units":1}`).want(200)
	says("payer=p", nothing)
	admit(`"payer":"p","since":"2027-01-01"`)
	says("payer=p", `"cause":"credits"`, `"wait_ms":-1`)
	a.send("/v1/policies/d/credits", `{"rule":"paced","key":"buyer=b","units":3}`).want(200)
	admit(`"buyer":"b"`)
	says("buyer=b", `"cause":"credits","limit":"fixed:2/month"`)

	// The main button belongs to the first denial, and must not top up a policy that was never used.
	for _, used := range []string{"images", "sounds"} {
		artist := "artist=" + used
		a.send("/v1/policies/"+used+"/credits", `{"rule":"prepaid","key":"`+artist+`","units":1}`).want(200)
		a.send("/v1/check/"+used, `{"attributes":{"artist":"`+used+`"}}`).want(200)
		says(artist, `"denials":[{"policy":"`+used+`","rule":"prepaid","key":"`+artist+`","cause":"credits"`, `"cause":"capacity"`)
	}

	const bots = `{"policy":"d","rule":"bots","key":"client=c","cause":"capacity"`
	says("client=c", nothing, `"barred":[`+bots)
	says("client=c suspicion=certain", `"denials":[`+bots, `"barred":[]`)
	says("org=o", `"denials":[{"policy":"d","rule":"tokens"`, `"barred":[]`)
	says("visitor=v", `"denials":[{"policy":"d","rule":"strangers"`, `"barred":[]`)
	says("big=b", `"denials":[{"policy":"d","rule":"large"`, `"barred":[]`)
	admit(`"client":"c"`)
	says("client=c", `"denials":[{"policy":"d","rule":"visits"`, `"barred":[`+bots)
}

func TestCallerPageDecidesWithoutTierAndConditions(t *testing.T) {
	const tiers = `tier_by = "plan", tiers = { default = "fixed:3/day", pro = "fixed:100/day" }`
	const post = `when = { method = "POST" }, limits = "fixed:100/day"`
	const ratio = `failure_ratio = { over = 0.3, window = "5m", min = 1 }`
	const replaced = `limits = "log:1/1h" }, { name = "paid", by = "u", when = { plan = "pro" }, replaces = "r", limits = "9/1h"`
	const gap, conditions = `"cause":"gap","limit":"","wait_ms":600000`, `"only":"calls that meet the rule's conditions and carry its attributes"`
	const always, nothing = `"only":""`, `"denials":[]`
	for _, c := range []struct{ rule, call, key, cause, only string }{
		{tiers + `, gaps = ["10m"]`, `"plan":"pro"`, "u=x", gap, always},
		{post + `, gaps = ["10m"]`, `"method":"POST"`, "u=x", gap, conditions},
		{post + `, gaps = ["10m"]`, `"method":"POST"`, "u=x method=POST", gap, always},
		{post + `, gaps = ["10m"]`, `"method":"POST"`, "u=x method=GET", nothing, nothing},
		{tiers + `, ` + ratio, `"plan":"pro"`, "u=x", `"cause":"failures"`, always},
		{post + `, ` + ratio, `"method":"POST"`, "u=x", `"cause":"failures"`, conditions},
		{`when = { method = "POST" }, limits = "log:1/1m", block = "2h"`, `"method":"POST"`, "u=x", `"cause":"block","limit":"","wait_ms":7200000`, conditions},
		{`unless = { method = "GET" }, limits = "log:1/1h"`, `"method":"POST"`, "u=x", `"cause":"usage"`, conditions},
		{replaced, `"plan":"free"`, "u=x", `"cause":"usage"`, `"only":"calls for which no other rule replaces`},
		{replaced, `"plan":"free"`, "u=x plan=free", `"cause":"usage"`, always},
		{replaced, `"plan":"free"`, "u=x plan=pro", nothing, nothing},
	} {
		t.Run(c.key, func(t *testing.T) {
			a := newAPI(t, "\n[policy.p]\n"+`rule = [{ name = "r", by = "u", `+c.rule+` }]`)
			call := `{"attributes":{"u":"x",` + c.call + `}`
			if strings.Contains(c.rule, ratio) {
				a.send("/v1/check/p", call+`,"hold":"h","ttl":"1m"}`).want(200)
				a.send("/v1/holds/h/commit", `{"outcome":"fail"}`).want(200)
			} else {
				a.send("/v1/check/p", call+`}`).want(200)
			}
			a.send("/v1/check/p", call+`}`).want(429)
			a.send("/console/api/caller", `{"key":"`+c.key+`"}`).want(200, c.cause, c.only)
			if c.key == "u=x" {
				a.send("/console/api/search", `{"value":"x"}`).want(200, c.cause, c.only)
			}
		})
	}
}

const partlySecret = `
[policy.priv]
attributes = { sk = "secret" }
rule = [{ name = "k", by = "sk", limits = "9/1h" }]
[policy.pub]
rule = [{ name = "k", by = "sk", limits = "9/1h" }]
[policy.door]
rule = [{ name = "u", by = "user", unless = { agent = "probe" }, limits = "9/1h" }]
[policy.other]
rule = [{ name = "u", by = "user", limits = "9/1h" }]`

func supportAPI(t *testing.T) (a *apiFixture, all, tess string) {
	a = newAPI(t, partlySecret)
	a.addUsers(auth.User{Name: "all", May: auth.MayAll}, auth.User{Name: "tess", May: auth.MayRead | auth.MaySupport, Policies: []string{"door", "priv", "pub"}})
	return a, "Authorization: Bearer all:pw", "Authorization: Bearer tess:pw"
}

func TestRestrictedUserMeetsBansUnderAllPolicies(t *testing.T) {
	a, all, tess := supportAPI(t)
	for _, ban := range []string{`"*","key":"user=eve"`, `"door","key":"user=eve","ttl":"1h"`, `"*","key":"user=mal"`, `"*","key":"agent=bot"`, `"other","key":"user=ann"`} {
		a.send("/v1/bans", `{"note":"private","policy":`+ban+`}`, all).want(200)
	}
	a.send("/console/api/caller", `{"key":"user=eve"}`, tess).want(200,
		`"denials":[{"policy":"*","rule":"","key":"user=eve","cause":"ban","limit":"","wait_ms":-1`, `"wait_ms":3600000`)
	for _, value := range []string{"mal", "bot"} { // no rule counts by agent
		a.send("/console/api/search", `{"value":"`+value+`"}`, tess).want(200, `"cause":"ban"`, "!private")
	}
	a.send("/console/api/search", `{"value":"ann"}`, tess).want(200, `"matches":[]`)
}

func TestCallerPageSaysWhereAHashIsNotTheValue(t *testing.T) {
	a, all, tess := supportAPI(t)
	link := fmt.Sprintf(`{"key":"sk=sha256:%x"}`, sha256.Sum256([]byte("sk_3")))
	a.send("/v1/bans", `{"policy":"pub","key":"sk=sk_3"}`, all).want(200)
	a.send("/console/api/caller", link, tess).want(200, `"ban_under":["priv"],"readable_under":[],"unseen_under":["pub"]`, `!"policy":"pub"`, "!sk_3")
	a.send("/console/api/caller", `{"key":"sk=sk_3"}`, tess).want(200, `"ban_under":["priv","pub"],"readable_under":["pub"],"unseen_under":[]`, `"cause":"ban"`)
	a.send("/console/api/caller", `{"key":"sk=sk_3"}`, all).want(200, `"ban_under":["priv","pub","*"],"readable_under":["pub"]`)
	a.send("/console/api/caller", `{"key":"user=u"}`, tess).want(200, `"readable_under":[],"unseen_under":[]`)
}

func TestAStatementFindsAnAdjustmentAmongManyEvents(t *testing.T) {
	a := newAPI(t, billedPolicy)
	a.addUsers(auth.User{Name: "all", May: auth.MayAll})
	const all = "Authorization: Bearer all:pw"
	a.send(billed+"adjust", plainAnn+`,"rule":"quota","units":4,"id":"t1","note":"early"}`, all).want(200)
	for range 1000 {
		a.send("/v1/bans", plainAnn+`,"policy":"billed","ttl":"1s"}`, all).want(200)
	}
	a.send("/console/api/statement/billed", `{"rule":"quota","key":"customer=\"Ann Lee\""}`, all).want(200, `"note":"early"`, `!"type":"ban"`)
}

func TestSearchIsBoundedAndKeepsSecrets(t *testing.T) {
	wide := "\n[policy.wide]\nrule = [\n"
	for i := range 40 {
		wide += fmt.Sprintf("{ name = 'r%d', by = 'z%d', missing = 'skip', limits = '9/1h' },\n", i, i)
	}
	a := newAPI(t, denyingPolicies+wide+"]")
	a.addUsers(auth.User{Name: "all", May: auth.MayAll}, auth.User{Name: "one", May: auth.MayRead, Policies: []string{"wide"}})
	const all, one = "Authorization: Bearer all:pw", "Authorization: Bearer one:pw"
	for i := range 21 {
		a.send("/v1/check/d", fmt.Sprintf(`{"attributes":{"left":"ann","right":"r%d"}}`, i), all).want(200)
	}
	a.send("/console/api/search", `{"value":"ann"}`, all).want(200, `"key":"left=ann right=r`, `"unlisted":true`, `"unsearched":[]`)
	a.send("/console/api/search", `{"value":"ann"}`, one).want(200, `"matches":[]`, `"untried":8`, "!left")
	a.send("/console/api/search", `{"value":"hunter2"}`, all).want(200, `"matches":[]`, "!hunter2")
	a.send("/console/api/search", `{"value":""}`, all).want(400)
	a.send("/console/api/statement/d", `{"rule":"both","key":"who=w"}`, one).want(403)
	a.send("GET /console/api/document", "", one).want(403)

	late, err := a.cfg.Service.Search(auth.Anyone, []byte("r7"), time.Time{})
	if err != nil || !slices.Equal(late.Unsearched, []string{"d"}) || len(late.Matches) != 1 {
		t.Errorf("without time for a scan, a block should be found by its event: %+v, %v", late, err)
	}
}
