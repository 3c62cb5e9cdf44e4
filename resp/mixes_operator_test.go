package resp

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The operator's steps in a mix: edits of the policy, overrides, bans and credits.

// edit applies a new document. The twin's has shadow rules besides.
func (m *mix) edit() {
	if m.down {
		return
	}
	m.limit, m.atCommit = 3+m.rnd.IntN(6), m.rnd.IntN(3) > 0
	m.jobs.onExpiry = oneOf(m, "charge", "charge", "free")
	head := fmt.Sprintf("[policy.api]\non_error = %q\nattributes = {key = \"secret\", email = \"email\"}\n", oneOf(m, "closed", "open", "local"))
	rule := func(name, by, rest string) string {
		return fmt.Sprintf("[[policy.api.rule]]\nname = %q\nby = %q\n%s\n", name, by, strings.ReplaceAll(rest, "; ", "\n"))
	}
	plain := head + rule("quota", "user", fmt.Sprintf(`limits = "fixed:%d/1m"; %s`, m.limit, map[bool]string{true: `charge = "commit"`}[m.atCommit])) +
		rule("keys", "key", `limits = "fixed:100000/1d"; `+oneOf(m, "", `charge = "force"`, "rollout = 1", `charge = "always"`))
	if m.rnd.IntN(2) == 0 { // totals and events must change no answer either
		plain = strings.Replace(plain, "fixed:100000/1d\"", "fixed:100000/day\"\nkeep = \"2d\"\nnotify = [1]", 1)
	}
	shadowed := plain
	if m.async = m.rnd.IntN(2) == 0; m.async {
		shadowed = strings.Replace(plain, "\n", "\ndurability = \"async\"\n", 1)
	}
	m.confirm()
	m.regional = m.rnd.IntN(2) == 0
	if m.regional {
		shadowed = strings.Replace(shadowed, "\n", "\nregional = \"50%\"\n", 1)
	}
	for i := range 1 + m.rnd.IntN(3) {
		shadowed += rule(fmt.Sprint("trial", i), oneOf(m, "email", "user", "absent"), `mode = "shadow"; `+oneOf(m,
			`limits = "log:1/1h"; block = "1h"`, `limits = "concurrent:1"`, `limits = "0/1d"`,
			`limits = "fixed:2/1m"; charge = "commit"; cost = "tokens"`, `limits = "log:2/1h"; charge = "failure"`))
	}
	for i, text := range []string{plain, shadowed} {
		if _, err := strconv.Atoi(m.send(i, 0, scriptUsers["deploy"], "RL.POLICY", "SET", text+pacedPolicy+edgePolicy(i == 1)+m.jobsPolicy(i == 1 && m.async)+m.billedPolicy(i == 1 && m.async))); err != nil {
			m.failf("%s\n%v", text, err)
		}
	}
	m.log = append(m.log, shadowed)
}

// override sets one user's limit. Its ttl ends between two steps of the clock.
func (m *mix) override() {
	user, limit, ttl := oneOf(m, "ann", "bob"), 1+m.rnd.IntN(12), 40500*time.Millisecond
	if m.do(scriptUsers["support"], "RL.POLICY", "OVERRIDE", "api", "quota", "user="+user, "LIMITS", fmt.Sprintf("fixed:%d/1m", limit), "TTL", "40500ms")[0] == "OK" {
		m.overrides[user] = mixOverride{limit, m.now + ttl}
	}
}

// ban sets a ban or a zero override. It names the key by its value, or as limitd prints it.
func (m *mix) ban() {
	key := fmt.Sprint("k", m.rnd.IntN(6))
	name := oneOf(m, key, fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(key))))
	command := oneOf(m, []string{"RL.POLICY", "OVERRIDE", "api", "keys", "key=" + name, "LIMITS", "0/1d"}, []string{"RL.BAN", "ADD", "api", "key=" + name})
	if m.do(scriptUsers["helpdesk"], append(command, "TTL", "30500ms")...)[0] == "OK" {
		m.bans[key] = m.now + 30500*time.Millisecond
	}
}

// credit grants units under one of a few IDs, so that most grants are repeats.
func (m *mix) credit() {
	user, n := oneOf(m, "ann", "bob"), m.rnd.IntN(4)
	id := fmt.Sprint(user, n)
	reply := m.do(scriptUsers["helpdesk"], "RL.CREDIT", "ADD", "api", "quota", "user="+user, "UNITS", strconv.Itoa(1+n), "ID", id)
	if i := slices.Index(reply, "granted"); i >= 0 && (reply[i+1] == "1") == m.granted[id] {
		m.failf("the ID has granted before: %v", m.granted[id])
	} else if reply[0] == "id" && !m.granted[id] {
		m.granted[id] = true
		m.credits[user] += 1 + n
	}
}
