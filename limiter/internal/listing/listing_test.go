package listing_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"limitd/limiter/internal/check/checktest"
	"limitd/limiter/internal/listing"
)

const monthly = `policy.p.rule = {name = "r", by = "user", limits = "fixed:10/month", keep = "400d"}`

func TestUsageComesFromCountersAndLaterFromTotals(t *testing.T) {
	db := checktest.New(t, monthly)
	lister := listing.New(db.Parts)
	usage := func(q listing.UsageQuery) (all []string) {
		rows, _, err := lister.Usage(db.Policy(), q, db.Tx.Now)
		db.Must(err)
		for _, u := range rows {
			all = append(all, fmt.Sprint(u.Key, " ", u.Used, " ", u.State))
		}
		slices.Sort(all)
		return all
	}
	db.Check(checktest.Call(10, "user=ann"))
	db.Check(checktest.Call(3, "user=bob"))
	db.Commit()
	want := []string{"user=ann 10 exhausted", "user=bob 3 ok"}
	if got := usage(listing.UsageQuery{}); !slices.Equal(got, want) {
		t.Errorf("this month: %q, want %q", got, want)
	}
	if got := usage(listing.UsageQuery{Over: 50}); !slices.Equal(got, want[:1]) {
		t.Errorf("over 50%%: %q, want %q", got, want[:1])
	}
	db.Advance(31 * 24 * time.Hour)
	if now, before := usage(listing.UsageQuery{}), usage(listing.UsageQuery{Period: "previous"}); now != nil || !slices.Equal(before, want) {
		t.Errorf("a month later: %q, and before that %q", now, before)
	}
}

func TestExplainChargesNothing(t *testing.T) {
	db := checktest.New(t, monthly)
	db.Check(checktest.Call(8, "user=ann"))
	db.Commit()
	lister := listing.New(db.Parts)
	for cost, want := range map[int64]string{2: "allow", 3: "deny"} {
		rules, err := lister.Explain(db.Policy(), checktest.Attrs("user=ann"), cost)
		if err != nil || rules[0].Result != want || rules[0].Limits[0].Remaining != 2 {
			t.Errorf("cost %d: %+v, error %v; want %s with 2 left", cost, rules, err, want)
		}
	}
	if writes := db.Tx.Writes(); writes != 0 {
		t.Errorf("%d writes, want none", writes)
	}
}
