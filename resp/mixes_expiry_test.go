package resp

import (
	"fmt"
	"strconv"
	"testing/synctest"
	"time"

	"limitd/internal/auth"
)

// The steps of TestMixesOfFeatures for on_expiry. They use a policy of their own, and a user for each job.

var mixWorker = &User{Name: "worker", May: MayLimit, Policies: []string{"jobs"}}

const (
	jobEstimate = 7
	jobActual   = 3
	jobTTL      = 5 * time.Second
)

type mixJobs struct {
	onExpiry string // in the present document
	all      []*job
}

type job struct {
	name     string
	command  []string
	onExpiry string // at its admission
	due      time.Duration
	settled  bool
	paid     int // by its own settlement
}

func (m *mix) jobsPolicy(async bool) string {
	return fmt.Sprintf(`
[policy.jobs]
on_expiry = %q
durability = %q
rule = [
  { name = "tokens", by = "user", limits = ["fixed:100/year", "fixed:100/1m"], charge = "commit", keep = "9d", bill = "month" },
  { name = "permit", by = "user", limits = "concurrent:1", cost = 1 },
]
`, m.jobs.onExpiry, map[bool]string{false: "sync", true: "async"}[async])
}

func (m *mix) startJob() {
	m.named++
	j := &job{name: fmt.Sprint("job", m.named), onExpiry: m.jobs.onExpiry, due: m.now + jobTTL + time.Minute}
	j.command = []string{"RL.CHECK", "jobs", "user=" + j.name, "COST", strconv.Itoa(jobEstimate), "HOLD", j.name, jobTTL.String()}
	j.command = append(j.command, oneOf(m, nil, []string{"ID", j.name, "IDTTL", "300s"})...)
	if m.do(mixWorker, j.command...)[0] == "1" {
		m.jobs.all = append(m.jobs.all, j)
	}
}

// endJob settles a job that is not due yet. Most jobs never get here.
func (m *mix) endJob() {
	if len(m.jobs.all) == 0 || m.down {
		return
	}
	j := m.jobs.all[len(m.jobs.all)-1]
	if j.settled || m.now >= j.due {
		return
	}
	if m.do(mixApp, "RL.CANCEL", j.name)[0] != "0" {
		m.failf("a user cancelled the hold of another")
	}
	m.checkHeld(j)
	j.settled = true
	if m.rnd.IntN(2) == 0 {
		m.do(mixWorker, "RL.CANCEL", j.name)
		return
	}
	m.do(mixWorker, "RL.COMMIT", j.name, "COST", strconv.Itoa(jobActual))
	j.paid = jobActual
	if m.now >= j.due-time.Minute {
		m.seen["job committed late"]++
	}
}

// checkHeld compares the units of a job that is neither settled nor due with what its on_expiry promises.
func (m *mix) checkHeld(j *job) {
	want := jobEstimate
	if m.now >= j.due-time.Minute && j.onExpiry == "free" {
		want = 0
	}
	got := m.heldBy(j)
	if got != want {
		m.failf("%s holds %d, and should hold %d", j.name, got, want)
	}
}

func (m *mix) heldBy(j *job) int {
	return max(0, field(m.do(auth.Anyone, "RL.USAGE", "jobs", "user="+j.name, "RULE", "tokens"), "held"))
}

// checkJobs ends a run. Each job has paid once: what it reported, or else its estimate.
func (m *mix) checkJobs() {
	m.down = false
	for _, c := range m.clusters {
		c.Down.Store(false)
	}
	for range 3 {
		for _, c := range m.clusters {
			c.Advance(time.Minute)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
	}
	unsettled := 0
	for _, j := range m.jobs.all {
		want := j.paid
		if !j.settled && j.onExpiry == "charge" {
			want = jobEstimate
			unsettled++
			m.seen[map[bool]string{false: "charged on expiry", true: "charged on expiry at full memory"}[m.full]]++
			if m.jobs.onExpiry == "free" {
				m.seen["charged on expiry after an edit"]++
			}
		}
		if m.heldBy(j) != 0 {
			m.failf("%s still holds units", j.name)
		}
		reply := m.do(auth.Anyone, "RL.USAGE", "jobs", "user="+j.name, "RULE", "tokens", "PERIOD", "2027-03-01")
		if got := max(0, field(reply, "used")); got != want {
			m.failf("%s has paid %d, and should have paid %d", j.name, got, want)
		}
	}
	for _, c := range m.clusters {
		if got := c.Leader.Stats().ChargedOnExpiry; got != uint64(unsettled) {
			m.failf("%d holds are counted as charged on expiry, and %d were", got, unsettled)
		}
	}
}
