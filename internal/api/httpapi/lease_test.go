package httpapi

import (
	"testing"
	"time"
)

func TestLease(t *testing.T) {
	a := newAPI(t, "")
	const k = `{"key":"k","limit":"fixed:100/1m"`
	const first = k + `,"max":70,"id":"a","ttl":"5s"}`
	a.send("/v1/lease", first).want(200, `"granted":70,"valid_ms":5000`, ";r=30;")
	a.Advance(2 * time.Second)
	a.send("/v1/lease", first).want(200, `"granted":70,"valid_ms":3000`)
	a.send("/v1/lease", k+`,"max":1,"id":"a"}`).want(409, "id_conflict", "max, MIN and TTL")
	a.send("/v1/lease", k+`,"max":70,"min":31}`).want(429, "Retry-After: 58\r", `"remaining":30`)
	a.send("/v1/refund", k+`,"cost":10,"id":"a"}`).want(200, `"refunded":10`)
	a.send("/v1/lease", k+`,"max":70,"min":31}`).want(200, `"granted":40,"valid_ms":1000`)
	a.send("/v1/lease", k+`,"max":70,"db":1}`).want(200, `"granted":70`)

	a.send("/v1/lease", k+`}`).want(400, "max must be 1 or more")
	a.send("/v1/lease", k+`,"max":5,"min":0}`).want(400, "min must be")
	a.send("/v1/lease", k+`,"max":5,"ttl":"2d"}`).want(400, "ttl")
	a.send("/v1/lease", k+`,"max":5,"peek":true}`).want(400, "peek")
	a.send("/v1/lease", `{"key":"k","limit":"concurrent:5","max":5}`).want(400, "cannot be leased")
}
