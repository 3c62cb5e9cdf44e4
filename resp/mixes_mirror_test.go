package resp

import (
	"strconv"
	"time"

	"limitd/internal/auth"
	"limitd/internal/base/switches"
)

// mixSwitch is the last pause that limitd mirror has begun.
type mixSwitch struct {
	number int
	until  time.Duration
}

// moveSwitch plays an operator whose copy may come too late, and who then goes back.
func (m *mix) moveSwitch() {
	s, id := &m.mirror, switches.ID("redis:6379")
	number, next := strconv.Itoa(s.number), strconv.Itoa(s.number+1)
	if m.do(mixApp, "RL.MIRROR", "SET", id, next, "redis")[0] != "NOPERM" {
		m.failf("an application moved the switch")
	}
	switch got := m.do(auth.Anyone, "RL.MIRROR", "FENCE", id, number, "paused")[0]; {
	case got == "OK" && m.now >= s.until:
		m.failf("a copy was accepted after its pause, which ended at %v", s.until)
	case got == "ERR" && m.now < s.until:
		m.failf("a copy was rejected during its pause")
	case got == "OK":
		m.seen["copied in a pause"]++
		if m.do(auth.Anyone, "RL.MIRROR", "SET", id, number, "redis")[0] == "OK" {
			s.until = 0
		}
	case m.do(auth.Anyone, "RL.MIRROR", "PAUSE", id, next)[0] == "OK":
		*s = mixSwitch{s.number + 1, m.now + switches.Accepting}
	}
}
