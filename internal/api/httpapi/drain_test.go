package httpapi

import (
	"testing"
	"time"
)

func TestDrain(t *testing.T) {
	a := newAPI(t, "")
	const k = `{"key":"k","limit":"50/1s"`
	for range 2 {
		a.send("/v1/drain", k+`,"to":7}`).want(200, `"remaining":7`)
	}
	a.send("/v1/drain", k+`,"for":"3s"}`).want(200, `"remaining":0,"retry_after_ms":3000`)
	a.send("/v1/take", k+`,"db":1}`).want(200)
	a.send("/v1/take", k+`}`).want(429, "Retry-After: 3\r")
	a.Advance(3 * time.Second)
	a.send("/v1/take", k+`}`).want(200, `"remaining":0`)

	a.send("/v1/drain", k+`,"to":-1}`).want(400, "0 or more")
	a.send("/v1/drain", k+`,"for":""}`).want(400, "for")
	a.send("/v1/drain", k+`,"cost":1}`).want(400, "cost")
	a.send("/v1/drain", `{"key":"k","limit":"log:5/1s","for":"1s"}`).want(400, "can pause")
}
