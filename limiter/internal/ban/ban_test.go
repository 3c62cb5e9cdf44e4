package ban_test

import (
	"testing"
	"time"

	"limitd/internal/policy"
	"limitd/limiter/internal/ban"
	"limitd/limiter/internal/call"
	"limitd/limiter/internal/check/checktest"
	"limitd/limiter/internal/record"
)

const byAddress = `policy.p = {attributes = {ip = "ip"}, rule = {name = "r", by = "ip", limits = "1/1h"}}`

// targetOf returns a value in the form in which it is banned.
func targetOf(db *checktest.DB, attr string) *policy.Target {
	targets, err := db.Documents.Current().Targets("p", checktest.Attrs(attr)[0])
	db.Must(err)
	return &targets[0]
}

// wait returns for how long a ban denies a caller, or 0.
func wait(db *checktest.DB, attr string) time.Duration {
	var denial call.Result
	if !db.Bans.Match(&denial, db.Policy(), checktest.Attrs(attr), false) {
		return 0
	}
	return time.Duration(denial.RetryAfter)
}

func TestABannedRangeDeniesItsAddressesUntilItExpires(t *testing.T) {
	db := checktest.New(t, byAddress)
	_, err := db.Bans.Add("p", targetOf(db, "ip=192.0.2.0/24"), ban.Terms{Until: db.Tx.Now + int64(time.Hour)})
	db.Must(err)
	db.Advance(10 * time.Minute)
	if inside, outside := wait(db, "ip=192.0.2.7"), wait(db, "ip=192.0.3.7"); inside != 50*time.Minute || outside != 0 {
		t.Errorf("waits of %v inside and %v outside the range, want 50m and 0", inside, outside)
	}
	db.Advance(50 * time.Minute)
	if d := wait(db, "ip=192.0.2.7"); d != 0 {
		t.Errorf("a wait of %v after the expiry", d)
	}
}

func TestAPermanentBanIsListedUntilItIsRemoved(t *testing.T) {
	db := checktest.New(t, byAddress)
	target := targetOf(db, "ip=192.0.2.7")
	_, err := db.Bans.Add(policy.AllPolicies, target, ban.Terms{Until: record.Forever, Note: "abuse"})
	db.Must(err)
	db.Commit()
	if bans, _ := db.Bans.Page(0); len(bans) != 1 || bans[0].Note != "abuse" || bans[0].ExpiresInMS != -1 {
		t.Errorf("listed: %+v", bans)
	}
	if removed, err := db.Bans.Remove("p", target); removed || err != nil {
		t.Errorf("one policy has removed the ban of all: %v, error %v", removed, err)
	}
	if removed, err := db.Bans.Remove(policy.AllPolicies, target); !removed || err != nil || wait(db, "ip=192.0.2.7") != 0 {
		t.Errorf("the ban is still in force: removed %v, error %v", removed, err)
	}
}
