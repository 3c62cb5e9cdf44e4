package resp

import (
	"fmt"
	"strconv"
	"time"

	"limitd/internal/auth"
)

// mixProvider is what the workers that call one provider have been told.
type mixProvider struct {
	pausedUntil time.Duration
	calls       int
}

// provide plays workers that report a provider's pauses and ask for a turn.
func (m *mix) provide() {
	const key, limit = "provider", "10/1s"
	p := &m.provider
	if m.do(mixRevoked, "RL.DRAIN", key, limit)[0] != "NOPERM" {
		m.failf("a user drained a key that they may not use")
	}
	if m.rnd.IntN(2) == 0 {
		pause := oneOf[time.Duration](m, 1, 3, 70) * time.Second
		reply := m.do(auth.Anyone, "RL.DRAIN", key, limit, "FOR", fmt.Sprint(pause.Milliseconds(), "ms"))
		if reply[0] == "1" {
			p.pausedUntil = max(p.pausedUntil, m.now+pause)
		}
		if reply[0] == "1" && reply[3] != strconv.FormatInt((p.pausedUntil-m.now).Milliseconds(), 10) {
			m.failf("the pause should end at %v", p.pausedUntil)
		}
	}
	p.calls++
	name := fmt.Sprint("turn", p.calls)
	reply := m.do(auth.Anyone, oneOf(m, []string{"RL.TAKE", key, limit}, []string{"RL.TAKE", key, limit, "ID", name}, []string{"RL.RESERVE", name, "1s", "1", key, limit})...)
	if m.now < p.pausedUntil {
		m.seen["paused"]++
		if reply[0] == "1" {
			m.failf("a call was admitted before the pause ended at %v", p.pausedUntil)
		}
	} else if reply[0] == "1" && p.pausedUntil > 0 {
		m.seen["resumed"]++
	}
}
