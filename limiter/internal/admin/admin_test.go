package admin_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"limitd/internal/request"
	"limitd/limiter/internal/admin"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check/checktest"
	"limitd/limiter/internal/event"
)

const daily = `policy.p.rule = {name = "r", by = "user", limits = "fixed:10/day"}`

var ann = request.Caller{Policy: "p", Rule: "r", Attrs: request.Attrs{[]byte("user=ann")}}

// admits commits what has been administered, and reports whether ann is then admitted.
func admits(db *checktest.DB, cost int64) bool {
	db.Commit()
	return db.Check(checktest.Call(cost, "user=ann")).Verdict.Allowed
}

func TestAnOverrideAppliesUntilItsTTLAndNamesItsActor(t *testing.T) {
	db := checktest.New(t, daily)
	reply, err := admin.New(db.Parts, db.Holds, "support").Override(&request.Override{Caller: ann, Limits: "fixed:50/day", TTL: "1h"})
	if err != nil || reply.Text != "OK" || !admits(db, 20) {
		t.Fatalf("reply %q, error %v; want OK and room for 20", reply.Text, err)
	}
	db.Advance(time.Hour)
	if admits(db, 1) {
		t.Error("the override has outlived its TTL")
	}
	page, err := event.New(db.Tx).Read(&request.Events{Count: 10}, db.Documents)
	if err != nil || len(page.Events) != 1 || page.Events[0].Type != event.Override || page.Events[0].User != "support" {
		t.Errorf("events %+v, error %v", page.Events, err)
	}
}

func TestAGrantIsAddedOnceForItsID(t *testing.T) {
	db := checktest.New(t, daily)
	a := admin.New(db.Parts, db.Holds, "support")
	for _, want := range []bool{true, false} {
		reply, err := a.AddCredit(&request.AddCredit{Caller: ann, Units: 5, ID: "ticket-7"})
		db.Must(err)
		var grant admin.Grant
		db.Must(json.Unmarshal([]byte(reply.Text), &grant))
		if grant.Granted != want || grant.Remaining != 5 {
			t.Errorf("%+v, want granted = %v and 5 remaining", grant, want)
		}
	}
	if admits(db, 16) || !admits(db, 15) {
		t.Error("the key does not have exactly 15 units")
	}
}

func TestAnErrorDoesNotRepeatAnUnknownPolicy(t *testing.T) {
	db := checktest.New(t, daily)
	_, err := admin.New(db.Parts, db.Holds, "support").Reset(&request.Reset{Caller: request.Caller{Policy: "s3cret"}})
	var c call.Call
	call.SetError(&c, err)
	if c.Status != call.NoPolicy || strings.Contains(c.ErrorText(), "s3cret") {
		t.Errorf("status %d: %s", c.Status, c.ErrorText())
	}
}
