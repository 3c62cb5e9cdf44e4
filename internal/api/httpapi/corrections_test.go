package httpapi

import (
	"testing"

	"limitd/internal/auth"
)

const billedPolicy = `
[policy.billed]
refunds = true
rule = [{ name = "quota", by = "customer", limits = "fixed:100/month", keep = "400d" }]`

const (
	billed       = "/v1/policies/billed/"
	quotedAnn    = `{"attributes":{"customer":"\"Ann Lee\""}`
	plainAnn     = `{"attributes":{"customer":"Ann Lee"}`
	presentTotal = `,"period":"2027-03-01"}`
)

// corrections is the part of TestEveryOperation that needs billedPolicy.
func corrections(a *apiFixture) {
	const job = quotedAnn + `,"cost":20,"id":"job"}`
	a.send("/v1/check/billed", plainAnn+`,"cost":7}`).want(200)
	a.send("/v1/check/billed", quotedAnn+`,"cost":30}`).want(200)
	a.send("/v1/check/billed", job).want(200, `"remaining":50`)
	a.send("/v1/check/billed/refund", job, "Idempotency-Key: another").want(200, `"refunded":true,"units":20`)
	a.send("/v1/check/billed/refund", job).want(200, `"refunded":false`)
	const held = quotedAnn + `,"cost":5,"id":"held","hold":"h","ttl":"1m"}`
	a.send("/v1/check/billed", held).want(200, `"remaining":65`)
	a.send("/v1/check/billed/refund", held).want(200, `"refunded":true,"units":5`)
	const reserved = quotedAnn + `,"cost":5,"hold":"r","ttl":"1m"}`
	a.send("/v1/check/billed", reserved).want(200, `"remaining":65`)
	a.send("/v1/holds/r/commit", `{}`).want(200)
	a.send("/v1/check/billed/refund", reserved).want(200, `"refunded":true,"units":5`)
	a.send("/v1/check/billed/refund", reserved).want(200, `"refunded":false`)

	const adjustment = quotedAnn + `,"rule":"quota","units":-4`
	a.send(billed+"adjust", adjustment+`,"id":"t1","note":"twice"}`).want(200, `"adjusted":true`, `"used":26`)
	a.send(billed+"adjust", adjustment+`}`, "Idempotency-Key: t1").want(200, `"adjusted":false`)
	a.send(billed+"usage", quotedAnn+presentTotal).want(200, `"used":26`)

	a.send("/v1/events", quotedAnn+`}`).want(200, `"type":"adjust"`, `"note":"twice"`)
	a.send(billed+"purge", quotedAnn+`}`).want(200, `"removed":false`, `"totals":1`, `"cursor":"0"`)
	a.send(billed+"purge", quotedAnn+`,"confirm":true,"before":"2027-03-01"}`).want(200, `"totals":0`)
	a.send(billed+"purge", quotedAnn+`,"confirm":true,"cursor":"0"}`).want(200, `"removed":true`, `"counters":1`, `"totals":1`)
	a.send(billed+"usage", quotedAnn+presentTotal).want(200, `"usage":[]`)
	a.send(billed+"usage", plainAnn+presentTotal).want(200, `"used":7`)
	a.send("/v1/policies/biled/purge", `{"confirm":true}`).want(200, `"totals":0`, `"warning":"`, `!"warning":""`)
	a.send("/v1/events", quotedAnn+`}`).want(200, `"events":[]`)
}

func TestBadCorrectionsChangeNothing(t *testing.T) {
	a := newAPI(t, billedPolicy)
	const refund, adjustment = "/v1/check/billed/refund", plainAnn + `,"rule":"quota"`
	a.send("/v1/check/billed", plainAnn+`,"cost":9,"id":"job"}`).want(200)
	a.send(billed+"adjust", adjustment+`,"units":1,"id":"t1"}`).want(200)
	for _, c := range []struct {
		route, body string
		status      int
		text        string
	}{
		{"/v1/check/billed", plainAnn + `,"cost":-9}`, 400, "/v1/check/{policy}/refund"},
		{refund, plainAnn + `,"cost":9}`, 400, "id of the check"},
		{refund, plainAnn + `,"cost":9,"id":"job","peek":true}`, 400, "peek"},
		{refund, plainAnn + `,"cost":9,"id":"other"}`, 404, "unknown_id"},
		{refund, plainAnn + `,"cost":8,"id":"job"}`, 409, "id_conflict"},
		{"/v1/check/chat/refund", `{"attributes":{"user":"ann"},"id":"x"}`, 400, "refunds = true"},
		{billed + "adjust", adjustment + `,"units":1}`, 400, "ID"},
		{billed + "adjust", adjustment + `,"id":"t2"}`, 400, "units"},
		{billed + "adjust", adjustment + `,"units":-11,"id":"t2"}`, 400, "cannot be lowered"},
		{billed + "adjust", adjustment + `,"units":2,"id":"t1"}`, 409, "id_conflict"},
		{billed + "purge", `{"confirm":true,"key":"*"}`, 400, "no caller"},
		{billed + "purge", `{"confirm":true,"cursor":"x"}`, 400, "cursor"},
		{billed + "purge", `{"confirm":true,"before":"soon"}`, 400, ""},
	} {
		a.send(c.route, c.body).want(c.status, c.text)
	}
	a.addUsers(auth.User{Name: "sam", May: auth.MaySupport | auth.MayRead}, auth.User{Name: "app", May: auth.MayLimit})
	const asSam, asApp = "Authorization: Bearer sam:pw", "Authorization: Bearer app:pw"
	a.send(billed+"purge", `{"confirm":true}`, asSam).want(403)
	a.send(refund, plainAnn+`,"cost":9,"id":"job"}`, asSam).want(403)
	a.send(billed+"adjust", adjustment+`,"units":1,"id":"t3"}`, asApp).want(403)
	a.send(billed+"usage", plainAnn+presentTotal, asSam).want(200, `"used":10`)
}

func TestPurgeOfARemovedPolicyReadsAttributesLiterally(t *testing.T) {
	a := newAPI(t, billedPolicy)
	a.send("/v1/check/billed", quotedAnn+`,"cost":3}`).want(200)
	a.send("/v1/check/billed", plainAnn+`,"cost":7}`).want(200)
	a.send("PUT /v1/policies/document", "[policy]").want(200, "hid the totals of 2 callers")
	a.send(billed+"purge", quotedAnn+`,"confirm":true}`).want(200, `"totals":1`)
	a.send("/v1/policies/rollback", `{"version":1}`).want(200)
	a.send(billed+"usage", `{"period":"2027-03-01"}`).want(200, `"used":7`, `!"used":3`)
}

func TestEmptyFieldsOfCorrectionsAreRefused(t *testing.T) {
	a := newAPI(t, billedPolicy)
	a.send("/v1/check/billed", plainAnn+`,"cost":9}`).want(200)
	const adjustment = `"units":1,"id":"t"`
	for _, c := range []struct{ route, others, field string }{
		{"purge", `"confirm":true`, "key"},
		{"purge", `"confirm":true`, "rule"},
		{"purge", `"confirm":true`, "before"},
		{"purge", `"confirm":true`, "cursor"},
		{"adjust", adjustment + `,"rule":"quota","key":"customer=x"`, "period"},
		{"adjust", adjustment + `,"rule":"quota"`, "key"},
		{"adjust", adjustment + `,"key":"customer=x"`, "rule"},
	} {
		for _, value := range []string{`""`, "null"} {
			a.send(billed+c.route, `{`+c.others+`,"`+c.field+`":`+value+`}`).want(400, c.field+`\" is empty or null`)
		}
	}
	for _, value := range []string{"null", "{ }", `{"customer":null}`, `{"customer":""}`} {
		a.send(billed+"purge", `{"confirm":true,"attributes":`+value+`}`).want(400, "is empty or null")
		a.send(billed+"adjust", `{`+adjustment+`,"rule":"quota","attributes":`+value+`}`).want(400, "is empty or null")
	}
	a.send(billed+"purge", `{}`).want(200, `"totals":1`)
	a.send(billed+"purge", `{"note":""}`).want(200, `"totals":1`)
	a.send(billed+"usage", plainAnn+presentTotal).want(200, `"used":9`)
	a.send(billed+"reset", plainAnn+`,"rule":""}`).want(200, `"reset":1`) // as in 0.3.0
}

func TestUsageByTheEndOfThePeriod(t *testing.T) {
	a := newAPI(t, billedPolicy)
	a.send("/v1/check/billed", plainAnn+`,"cost":9}`).want(200)
	a.send(billed+"adjust", plainAnn+`,"rule":"quota","units":4,"id":"t","period":"2027-01-15"}`).want(200)
	a.send(billed+"usage", `{"ended":true}`).want(200, `"used":4`, `!"used":9`)
	a.send(billed+"usage", `{"ended":false}`).want(200, `!"used":4`, `"used":9`)
	a.send(billed+"usage", `{"ended":true,"period":"previous"}`).want(400, "ended cannot be used with")
	a.send(billed+"usage", `{"ended":null}`).want(400, `ended\" is empty or null`)
	a.send(billed+"usage", `{"ended":"yes"}`).want(400, "true or false")
	const february = `{"ended_from":"2027-02-01","ended_before":"2027-03-01"`
	a.send(billed+"usage", february+`}`).want(200, `"used":4`, `!"used":9`)
	a.send(billed+"usage", february+`,"period":"previous"}`).want(400, "cannot be used with a range")
	a.send(billed+"usage", `{"ended_from":"2027-02-01"}`).want(400, "needs both")
	a.send(billed+"usage", `{"ended_from":"","ended_before":""}`).want(400, `ended_from\" is empty or null`)
	a.send(billed+"usage", `{"ended_from":null,"ended_before":null}`).want(400, `ended_from\" is empty or null`)
	a.send(billed+"usage", `{"ended_from":20270201}`).want(400, "must be a string")
}

func TestAnEmptyIDIsRefused(t *testing.T) {
	a := newAPI(t, billedPolicy)
	const units = plainAnn + `,"rule":"quota","units":5`
	for route, body := range map[string]string{billed + "credits": units, billed + "adjust": units, "/v1/check/billed": plainAnn} {
		a.send(route, body+`,"id":""}`).want(400)
		a.send(route, body+`}`, "Idempotency-Key: ").want(400, "ID must have 1 to")
	}
	a.send(billed+"usage", `{}`).want(200, `"usage":[]`)
}
