package limiter

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestARegionalCheckAfterItsRefundIsCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, regionalPolicy(regionalQuota))
		refund := func() {
			check := checkCall(2, "u=a")
			check.ID = []byte("x")
			call, _ := RefundCall(&check)
			call = ask(w.nodes[0].Limiter, call)
			if call.Status != OK || w.used("2027-03-01") != 0 {
				t.Fatalf("%v, and %d units are left", call.Status, w.used("2027-03-01"))
			}
		}
		w.nodes[0].want(t, 2, "u=a", "x", "leader")
		refund()
		w.nodes[1].want(t, 2, "u=a", "x", "local")
		w.settle()
		if w.used("2027-03-01") != 2 {
			t.Errorf("%d units were billed", w.used("2027-03-01"))
		}
		refund()
	})
}

func TestALateReportMakesNoOverlappingPeriod(t *testing.T) {
	for _, late := range []time.Duration{0, 25 * 24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1, regionalPolicy(`limits = "fixed:400/month", anchor = "d", keep = "400d"`))
			w.nodes[1].cut.Store(true)
			w.nodes[1].want(t, 7, "u=a d=20", "", "local")
			w.clock.Add(int64(2 * time.Minute))
			w.nodes[0].want(t, 1, "u=a d=2", "", "leader")
			w.clock.Add(int64(late))
			w.settle()
			if w.used("2027-02-25") != 0 || w.used("2027-03-10") != 8 {
				t.Errorf("%d units in February's period, and %d in March's", w.used("2027-02-25"), w.used("2027-03-10"))
			}
		})
	}
}

func TestALateReportSpendsNoCreditsOfATierWithTwoWindows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, regionalPolicy(`limits = ["fixed:100/day", "fixed:12/month"], keep = "90d"`))
		leader := w.nodes[0]
		ask(leader.Limiter, commandCall(CommandCreditAdd, "p", "r", 50, "", "", "", "u=a"))
		w.settle()
		w.nodes[1].cut.Store(true)
		w.nodes[1].want(t, 3, "u=a", "", "local")
		leader.want(t, 12, "u=a", "", "leader")
		w.clock.Add(int64(2 * time.Minute))
		w.settle()
		rows, _, _ := leader.Usage(leader.docs.Current().Policies["p"], UsageQuery{Period: "2027-03-02", Count: 100})
		if len(rows) != 1 || rows[0].Used != 15 || rows[0].CreditsUsed != 0 {
			t.Errorf("%+v", rows)
		}
	})
}

func TestTheLeaderDecidesDoubtfulFlagsAndEnvoysPeeksAndRefunds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, regionalPolicy(`limits = "20/1s,burst=1", mode = "flag"`))
		n, peek := w.nodes[1], checkCall(1, "u=b")
		for range 5 {
			if len(ask(n.Limiter, checkCall(1, "u=a")).Body.Check.Hits) > 0 {
				t.Fatal("a caller within the limit was flagged")
			}
			time.Sleep(60 * time.Millisecond)
			w.clock.Add(int64(60 * time.Millisecond))
		}
		before := n.Stats().Regional.Admitted
		peek.Body.Check.Items[0].Peek = true
		ask(n.Limiter, peek)
		ask(n.Limiter, checkCall(-1, "u=c"))
		if before == 0 || n.Stats().Regional.Admitted != before {
			t.Errorf("%d local admissions, and then %d", before, n.Stats().Regional.Admitted)
		}
	})
}

func TestAReportOfAnEndedWindowKeepsTheNewerTier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, regionalPolicy(`tier_by = "t", tiers = {default = "fixed:40/day", pro = "fixed:400/day"}, keep = "9d"`))
		leader := w.nodes[0]
		w.nodes[1].cut.Store(true)
		w.nodes[1].want(t, 7, "u=a t=free", "", "local")
		w.clock.Add(int64(2 * time.Minute))
		leader.want(t, 300, "u=a t=pro", "", "leader")
		w.settle()
		rows, _, _ := leader.Usage(leader.docs.Current().Policies["p"], UsageQuery{Count: 100})
		if len(rows) != 1 || rows[0].Capacity != 400 || rows[0].Used != 300 {
			t.Errorf("%+v", rows)
		}
	})
}

func TestAReportCountsInThePeriodThatTheLeaderHasOpen(t *testing.T) {
	for _, c := range []struct {
		leader, remote string
		used           int64
	}{{"d=20", "d=2", 101}, {"d=2", "d=20", 100}} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1, regionalPolicy(`limits = "fixed:400/month", anchor = "d", keep = "400d"`))
			w.nodes[1].cut.Store(true)
			w.nodes[0].want(t, 1, "u=a "+c.leader, "", "leader")
			w.nodes[1].want(t, 100, "u=a "+c.remote, "", "local")
			w.clock.Add(int64(2 * time.Minute))
			w.settle()
			if w.used("") != c.used || w.used("2027-03-01") != 101 {
				t.Errorf("%+v: %d are used now, and the total is %d", c, w.used(""), w.used("2027-03-01"))
			}
		})
	}
}

func TestTheLongPeriodAfterAChangeOfBillingDayIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, regionalPolicy(`limits = "fixed:100/month", anchor = "d", keep = "400d"`))
		w.nodes[0].want(t, 1, "u=a d=20", "", "leader")
		w.nodes[0].want(t, 1, "u=a d=2", "", "leader")
		w.clock.Add(int64(24 * 24 * time.Hour))
		w.settle()
		admitted := 0
		for range 30 {
			if w.nodes[1].check(10, "u=a d=2", "") != "denied" {
				admitted += 10
			}
			w.clock.Add(int64(40 * time.Millisecond))
			w.settle()
		}
		if admitted != 100 {
			t.Errorf("%d units were admitted", admitted)
		}
	})
}
