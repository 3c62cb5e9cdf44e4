package service

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/testutil/testnode"
	"limitd/limiter"
)

func callerOf(name, rule, key string) Caller {
	return Caller{Policy: name, Rule: rule, Attrs: policy.SplitKey(key)}
}

const reviewed = `
[policy.api]
rule = [
  {name = "q", by = "c", tier_by = "plan", tiers = {pro = ["fixed:99/month"], default = ["fixed:9/month"]}, keep = "400d"},
  {name = "shared", by = "c", budget = "pool", limits = "fixed:500/month", keep = "400d"},
  {name = "marks", by = "c", limits = "fixed:500/month", notify = [80]},
]
[policy.web]
rule = [{name = "shared", by = "c", budget = "pool", limits = "fixed:500/month", keep = "400d"}]`

// withCallers returns a service in which two callers have totals and credits, one an override, and a third a ban.
func withCallers(t *testing.T) *Service {
	s, u := New(Config{MaxKey: 100}, testnode.New(t, nil).Follower, nil), auth.Anyone
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(s.SetPolicies(u, []byte(reviewed), AnyVersion, ""))
	for _, key := range []string{"c=a", "c=b"} {
		chunk, call := NewCall(limiter.Check)
		call.Body = chunk.NewCheck([]byte("api"))
		call.Body.Check.AddItem(1).Attrs = policy.SplitKey(key + " plan=pro")
		must(nil, s.Decide(u, chunk, 0, nil))
		must(s.AddCredit(u, callerOf("api", "q", key), 6, "", "", ""))
	}
	must(s.Override(u, callerOf("api", "q", "c=a"), []string{"fixed:50/month"}, "1d", ""))
	must(s.Ban(u, "api", policy.SplitKey("c=eve")[0], "", ""))
	return s
}

func wantWarnings(t *testing.T, r Review, err error, want ...string) {
	t.Helper()
	ok := err == nil && len(r.Warnings) == len(want)
	for i := 0; ok && i < len(want); i++ {
		ok = strings.HasPrefix(r.Warnings[i].Type+": "+r.Warnings[i].Message, want[i])
	}
	if !ok {
		t.Errorf("got %q, %v\nwant %q", r.Warnings, err, want)
	}
}

func TestReview(t *testing.T) {
	s := withCallers(t)
	const (
		lifted   = "overrides: this would lift 1 override of rule q of policy api"
		stranded = "credits: this would strand 12 credits of 2 callers under rule q of policy api"
		twice    = "document: line 4: policy.api.rule[0].keep: each unit is in the totals of month and day"
		hidden   = "totals: this would hide the totals of 2 callers under rule q of policy api"
	)
	for _, c := range [][]string{
		{"fixed:99/", "fixed:200/"},
		{`"fixed:99/month"`, `"fixed:99/month", "10/1s"`},
		{`"fixed:99/month"`, `"fixed:99/month", "fixed:5/day"`, twice,
			"credits: this would disable credits for tier pro of rule q of policy api, because they need exactly one fixed limit; the rule has 12 credits of 2 callers"},
		{`["fixed:9/month"]`, `[], gold = ["fixed:1/day"], trial = ["1/1s"]`, "credits: this would disable credits for tiers default, trial of rule q", "periods: the new tier gold of rule q of policy api has other periods"},
		{`/month"]`, `/month", "fixed:5/day"]`, twice, stranded},
		{`name = "q"`, `name = "quota"`, lifted, stranded, hidden},
		{`by = "c"`, `by = "d"`, lifted, "bans: this would strand 1 ban on c under policy api", stranded,
			"totals: this would leave the totals of 2 callers under their old keys in rule q of policy api", "totals: this would leave the totals of 2 callers under their old keys in rule shared"},
		{`"q", by = "c"`, `"q", by = ["c", "d"]`, lifted, stranded, "totals: this would leave the totals of 2 callers"},
		{`"marks", by = "c"`, `"marks", by = "d"`},
		{`name = "shared"`, `name = "common"`},
		{`, keep = "400d"`, "", "totals: this would stop recording the totals of rule q of policy api", "totals: this would stop", "totals: this would stop"},
		{`name = "marks"`, `name = "alerts"`},
		{`"pool"`, `"lake"`, "totals: this would hide the totals of 2 callers under rule shared"},
		{"policy.web", "policy.www", "policies: this would remove the policy web"},
		{"policy.api", "policy.v2", "policies: this would remove the policy api", lifted, "bans:", stranded, hidden},
		{`name = "q"`, `name = "q", cost = 0`, "document: line 4: policy.api.rule[0].cost"},
	} {
		t.Run(c[1], func(t *testing.T) {
			r, err := s.ReviewPolicies(viewer, []byte(strings.ReplaceAll(reviewed, c[0], c[1])))
			wantWarnings(t, r, err, c[2:]...)
			if r.Version != 1 {
				t.Errorf("version %d is in force", r.Version)
			}
		})
	}
}

func TestReviewNeedsAccessToAllPolicies(t *testing.T) {
	s := withCallers(t)
	tenant := &auth.User{Name: "tenant", May: auth.MayAll, Policies: []string{"api"}}
	for _, u := range []*auth.User{nil, app, tenant} {
		_, ofText := s.ReviewPolicies(u, nil)
		_, ofVersion := s.ReviewRollBack(u, 1)
		if ofText == nil || ofVersion == nil {
			t.Errorf("%v may review: %v, %v", u, ofText, ofVersion)
		}
	}
	_, set := s.SetPoliciesWithWarnings(viewer, nil, AnyVersion, "")
	_, rollBack := s.RollBackWithWarnings(viewer, 1)
	if set != auth.ErrCommand || rollBack != auth.ErrCommand {
		t.Errorf("a viewer may change the document: %v, %v", set, rollBack)
	}
}

func TestReviewIsBounded(t *testing.T) {
	s := withCallers(t)
	document := reviewed
	for i := range maxWarnings + 50 {
		name := fmt.Sprint("p", i)
		document += "\n[policy." + name + "]\nrule = [{name = 'r', by = 'c', limits = '1/1s'}]"
	}
	if _, err := s.SetPolicies(auth.Anyone, []byte(document), AnyVersion, ""); err != nil {
		t.Fatal(err)
	}
	for i := range maxWarnings + 50 {
		s.Override(auth.Anyone, callerOf(fmt.Sprint("p", i), "r", "c=a"), []string{"2/1s"}, "1d", "")
	}
	s.reviewTime = time.Hour
	r, err := s.ReviewPolicies(viewer, []byte(reviewed))
	want := slices.Concat([]string{"policies:"}, slices.Repeat([]string{"overrides: this would lift"}, maxWarnings), []string{"overrides: and 50 more"})
	wantWarnings(t, r, err, want...)

	s.reviewTime = 0
	r, err = s.SetPoliciesWithWarnings(auth.Anyone, []byte(reviewed), AnyVersion, "")
	wantWarnings(t, r, err, "policies: this removed the policies p0, p1, p10,", "incomplete:")
	if r.Version != 3 {
		t.Errorf("version %d is in force", r.Version)
	}
}

func TestReviewOfPeriods(t *testing.T) {
	s := New(Config{MaxKey: 100}, testnode.New(t, nil).Follower, nil)
	document := func(keys string) []byte { return []byte(`policy.api.rule = [{name = "q", by = "c", ` + keys + `}]`) }
	const plain, anchored = `limits = "fixed:9/month"`, `limits = "fixed:9/month", anchor = "since"`
	for _, c := range []struct {
		a, b     string
		restarts bool
	}{
		{plain, anchored, true},
		{plain, `limits = "fixed:9/month,day=5"`, true},
		{plain, `limits = "fixed:9/month,tz=Asia/Dhaka"`, true},
		{plain, `limits = "fixed:9/month,hour=3"`, true},
		{plain, `limits = "fixed:9/year"`, true},
		{plain, `tier_by = "plan", tiers = {pro = ["fixed:9/month,day=5"], default = ["fixed:9/month"]}`, true},
		{plain, `limits = "fixed:50/month,tz=UTC"`, false},
		{plain, `limits = ["fixed:9/month", "fixed:1/day"]`, false},
		{anchored, `limits = "fixed:9/month,day=5"`, false},
		{`limits = "fixed:9/month,day=6"`, `limits = "fixed:9/month,day=5"`, false},
	} {
		for _, change := range [][2]string{{c.a, c.b}, {c.b, c.a}} {
			if _, err := s.SetPolicies(auth.Anyone, document(change[0]), AnyVersion, ""); err != nil {
				t.Fatal(err)
			}
			r, err := s.ReviewPolicies(viewer, document(change[1]))
			warned := slices.ContainsFunc(r.Warnings, func(w Warning) bool { return w.Type == WarnPeriods })
			if err != nil || warned != c.restarts {
				t.Errorf("from %s to %s: %v, %v", change[0], change[1], r.Warnings, err)
			}
		}
	}
}

func TestReviewOfBilledPeriods(t *testing.T) {
	s := New(Config{MaxKey: 100}, testnode.New(t, nil).Follower, nil)
	rule := func(keys string) []byte {
		return []byte(`policy.p.rule = [{name = "q", by = "c", keep = "400d", tier_by = "plan", ` + keys + `}]`)
	}
	const (
		monthly = `tiers = {payg = [], default = ["fixed:9/month"]}`
		annual  = `tiers = {payg = [], default = ["fixed:9/month"], annual = ["fixed:99/year"]}`
		bill    = `, bill = "month"`
		berlin  = `tiers = {payg = [], default = ["fixed:9/month,tz=Europe/Berlin"]`
		rate    = `tiers = {default = ["9/1s"]}`
	)
	for _, c := range []struct{ from, to, want string }{
		{monthly, annual, `tier payg in rule q of policy p from each month to each year, because a tier without a calendar limit follows the rule's longest period; set bill = "month"`},
		{monthly + bill, annual + bill, ""},
		{monthly, annual + bill, ""},
		{monthly, monthly + bill, ""},
		{annual, annual + bill, "tier annual in rule q of policy p from each year to each month, because it changes bill; the stored totals stay, and may overlap"},
		{annual, annual + bill, "tier payg in rule q of policy p from each year to each month"},
		{berlin + "}", berlin + `, annual = ["fixed:99/year"]}`, `set bill = "month,tz=Europe/Berlin"`},
		{berlin + "}", berlin + `, annual = ["fixed:99/year"]}, bill = "month,tz=Europe/Berlin"`, ""},
		{rate + bill, rate + bill + `, anchor = "since"`, "from each month to periods with other start days, because it changes anchor"},
		{annual + bill, annual, "from each month to each year, because it changes bill"},
	} {
		if _, err := s.SetPolicies(auth.Anyone, rule(c.from), AnyVersion, ""); err != nil {
			t.Fatal(err)
		}
		r, err := s.ReviewPolicies(auth.Anyone, rule(c.to))
		got := ""
		for _, w := range r.Warnings {
			if w.Type == WarnTotals || strings.Contains(fmt.Sprint(w), "start calendar counters") {
				got += fmt.Sprint(w)
			}
		}
		if err != nil || !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("from %s to %s: %q, %v", c.from, c.to, got, err)
		}
	}
}
