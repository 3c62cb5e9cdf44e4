//go:build e2e

package failover

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"limitd/e2e/framework"
)

// paidAPI is a cluster with examples/billing.toml, and the books of its customer acme.
type paidAPI struct {
	*framework.Cluster
	addrs    string
	calls    int
	admitted atomic.Int64 // units
}

// run runs the command line against all nodes, and requires an exit code and a part of the output.
func (p *paidAPI) run(code int, want, line string, more ...string) string {
	p.T.Helper()
	verb, rest, _ := strings.Cut(line, " ")
	stdout, stderr, got := framework.RunCLI(p.T, slices.Concat([]string{verb, "--addr=" + p.addrs}, strings.Fields(rest), more)...)
	if got != code || !strings.Contains(stdout, want) {
		p.T.Fatalf("%s: want exit code %d and %q, got %d:\n%s%s", line, code, want, got, stdout, stderr)
	}
	return stdout
}

// settle waits until all nodes have the leader's state, because a node lists and denies from its own.
func (p *paidAPI) settle() {
	p.T.Helper()
	for _, nd := range p.Nodes {
		p.AwaitCaughtUp(nd)
	}
}

const acmeCheck = "check api customer=acme since=2026-01-31"

func (p *paidAPI) spend(units int64) {
	p.T.Helper()
	p.settle()
	p.run(0, "allowed", acmeCheck+" --cost", fmt.Sprint(units))
	p.admitted.Add(units)
}

// spendThrough makes n calls of one unit while a fault happens. Each is repeated under its ID
// until a node answers.
func (p *paidAPI) spendThrough(n int, fault func()) {
	p.T.Helper()
	p.settle()
	var caller sync.WaitGroup
	defer caller.Wait()
	before, deadline := p.admitted.Load(), time.Now().Add(time.Minute)
	caller.Go(func() {
		for try, last := 0, p.calls+n; p.calls < last; try++ {
			reply, err := p.Nodes[try%len(p.Nodes)].Client.Do(p.T.Context(), "RL.CHECK", "api", "customer=acme", "since=2026-01-31", "ID", p.calls).Slice()
			if err == nil && reply[0] == int64(1) {
				p.calls++
				p.admitted.Add(1)
			} else if err == nil || time.Now().After(deadline) {
				p.T.Errorf("call %d: %v, %v", p.calls, reply, err)
				return
			}
			time.Sleep(5 * time.Millisecond) // spreads the calls over the fault
		}
	})
	framework.Eventually(p.T, time.Minute, "the first admission", func() bool { return p.admitted.Load() > before })
	fault()
}

// setDate moves the cluster's date. An open billing period keeps the date of its end.
func (p *paidAPI) setDate(date time.Time) {
	p.T.Helper()
	info := p.Leader().Client.InfoFields()
	now := framework.InfoInt(p.T, info, "calendar_date_ms") - framework.InfoInt(p.T, info, "calendar_offset_ms")
	p.run(0, "", "cluster calendar", fmt.Sprint(date.UnixMilli()-int64(now)))
}

// export returns the rows of a CSV listing without the header, sorted, with | between the cells.
func (p *paidAPI) export(args string) (rows []string) {
	p.T.Helper()
	p.settle()
	records, err := csv.NewReader(strings.NewReader(p.run(0, "policy,rule,key,", "usage --format csv "+args))).ReadAll()
	if err != nil {
		p.T.Fatal(err)
	}
	for _, cells := range records[1:] {
		rows = append(rows, strings.Join(cells, " | "))
	}
	slices.Sort(rows)
	return rows
}

// restoreFromBackup replaces the cluster by one that is restored at the same addresses.
func (p *paidAPI) restoreFromBackup() {
	p.T.Helper()
	backup, first := filepath.Join(p.T.TempDir(), "backup"), p.Nodes[0]
	if _, stderr, code := framework.RunCLI(p.T, "snapshot", "save", "--addr", p.Leader().Addr, "--output", backup); code != 0 {
		p.T.Fatal(stderr)
	}
	for _, nd := range p.Nodes {
		nd.Kill()
		if err := os.RemoveAll(nd.DataDir); err != nil {
			p.T.Fatal(err)
		}
	}
	if _, stderr, code := framework.RunCLI(p.T, "snapshot", "restore", backup, "--data-dir", first.DataDir, "--node", first.ID, "--config", p.ConfigFile); code != 0 {
		p.T.Fatal(stderr)
	}
	p.Start(first)
	p.AwaitReady(first)
	for _, nd := range p.Others(first) {
		nd.Args = append(nd.Args, "--join", first.Addr)
	}
	p.StartAll()
	p.AwaitVoters(time.Minute, p.Nodes...)
}

// printedEvents reads the complete lines of `events --json`, and skips warnings.
func printedEvents(t *testing.T, output string) (events []string) {
	for line := range strings.Lines(output) {
		var e struct {
			ID, Value int64
			Type, Key string
		}
		if line[0] != '{' || !strings.HasSuffix(line, "\n") {
			continue
		}
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		events = append(events, fmt.Sprint(e.ID, " ", e.Type, " ", e.Key, " ", e.Value))
	}
	return events
}

func TestOneMonthOfAPaidAPI(t *testing.T) {
	t.Parallel()
	p := &paidAPI{Cluster: framework.StartPatientCluster(t, 3)}
	p.addrs = p.Nodes[0].Addr + "," + p.Nodes[1].Addr + "," + p.Nodes[2].Addr
	year := time.Now().Year() + 2
	start, end := time.Date(year, 1, 31, 0, 0, 0, 0, time.UTC), time.Date(year, 3, 0, 0, 0, 0, 0, time.UTC)
	example, _ := filepath.Abs("../../examples/billing.toml")
	login := filepath.Join(t.TempDir(), "login.toml")
	if err := os.WriteFile(login, []byte(`policy.-x.rule = [{name = "r", by = "user", limits = "log:1/1h", block = "1h"}]`), 0o600); err != nil {
		t.Fatal(err)
	}
	p.setDate(start.Add(time.Hour))
	p.run(0, "version 1", "policy apply", example, login)
	reader := framework.Launch(t, p.Dir, "events", "events", "--follow", "--json", "--addr", p.addrs)
	p.run(0, "allowed", "check api since=31 --cost 5", "customer=x;=cmd|'/c calc'!A0")
	p.run(0, "allowed", "check -- -x user=mallory")
	p.spend(780)
	framework.Eventually(t, time.Minute, "the reader's first events", func() bool { return len(printedEvents(t, reader.Out.String())) == 2 })

	t.Log("the leader is killed as the customer passes 80%")
	p.setDate(start.AddDate(0, 0, 10))
	p.spendThrough(40, p.Leader().Kill)
	p.StartAll()
	p.spend(180)
	p.run(1, "denied by rule quota", acmeCheck)

	t.Log("credits are bought, and spent during a rolling restart")
	const buy = "credit add api quota customer=acme --units 500 --id invoice-1"
	p.setDate(start.AddDate(0, 0, 20))
	p.run(0, "granted 500 units", buy)
	for _, nd := range p.Nodes {
		p.spendThrough(40, func() {
			nd.Terminate()
			p.StartAll()
			p.AwaitCaughtUp(nd)
		})
	}
	if rows := p.export("--state blocked -- -x"); len(rows) != 1 || !strings.HasPrefix(rows[0], "'-x | r | user=mallory | ") {
		t.Errorf("blocked after the restarts: %q", rows)
	}

	t.Log("a ban, the credits and their ID survive a restore")
	p.run(0, "OK", "ban add api customer=acme")
	p.run(1, "denied: banned", acmeCheck)
	p.restoreFromBackup()
	p.run(1, "denied: banned", acmeCheck)
	p.run(0, "bans removed: 1", "ban remove api customer=acme")
	p.run(0, "nothing granted", buy)
	p.setDate(end.Add(-time.Hour))
	p.settle()
	p.run(1, "denied by rule quota", acmeCheck+" --cost 381")
	p.spend(300)
	if rows := p.export("api --period previous"); rows != nil {
		t.Errorf("closed before the end of February: %q", rows)
	}

	t.Log("the period ends as the clock passes midnight")
	p.setDate(end.Add(-500 * time.Millisecond))
	framework.Eventually(t, time.Minute, "the closed period", func() bool { return p.export("api --period previous") != nil })
	used := p.admitted.Load()
	p.spend(800)
	row := func(key string, used, credits, creditsUsed int64, start, end time.Time, state string) string {
		return fmt.Sprintf("api | quota | customer=%s | fixed:1000/month,day=31 | 1000 | %d | 0 | %d | %d | %s | %s |  | %s",
			key, used, credits, creditsUsed, start.Format(time.RFC3339), end.Format(time.RFC3339), state)
	}
	for period, want := range map[string][]string{
		"previous": {row(`"x;'=cmd|'/c calc'!A0"`, 5, 0, 0, start, end, "ok"), row("acme", used, 0, used-1000, start, end, "exhausted")},
		"current":  {row("acme", 800, 1500-used, 0, end, start.AddDate(0, 2, 0), "ok")},
	} {
		if got := p.export("api quota --period " + period); !slices.Equal(got, want) {
			t.Errorf("the %s period:\n got %q\nwant %q", period, got, want)
		}
	}

	want := []string{
		"1 policy  1", "2 block user=mallory 1", "3 threshold customer=acme 80", "4 threshold customer=acme 100",
		"5 credit customer=acme 500", "6 ban customer=acme 0", "7 unban customer=acme 0",
		"8 threshold customer=acme 80", // of March
	}
	framework.Eventually(t, time.Minute, "the reader's last event", func() bool { return len(printedEvents(t, reader.Out.String())) >= len(want) })
	for who, output := range map[string]string{"the following reader": reader.Out.String(), "a new reader": p.run(0, "", "events --json")} {
		if got := printedEvents(t, output); !slices.Equal(got, want) {
			t.Errorf("%s:\n got %q\nwant %q", who, got, want)
		}
	}
}
