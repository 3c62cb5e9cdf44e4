package resp

import (
	"fmt"
	"strconv"
)

const pacedPolicy = `[policy.paced]
attributes = {ip = "ip/56", path = "path:lower"}
rule = [{name = "r", by = ["ip", "path"], limits = "leaky:1/1s,burst=2,queue=2"}]
`

var mixGateway = &User{Name: "gateway", May: MayLimit, Policies: []string{"paced"}}

// paced sends a new caller's requests from several addresses of its prefix, in several spellings of
// one path, and each twice under one ID. Two pass at once, two are delayed and the last is denied.
func (m *mix) paced() {
	if m.down || m.lowDisk.Load() || m.full {
		return
	}
	m.named++
	for i, want := range []string{"1 0", "1 0", "1 1000", "1 2000", "0 0"} {
		for range 2 {
			ip := fmt.Sprintf("ip=[2001:db8:%x:%x::1]:443", m.named, i)
			reply := m.do(mixGateway, "RL.CHECK", "paced", ip, "path="+[]string{"/login", "/LOGIN", "/login/", "//Login", "/%4cogin"}[i], "ID", "paced"+strconv.Itoa(m.named*10+i))
			if len(reply) < 6 || reply[0]+" "+reply[5] != want {
				m.failf("request %d should have the verdict and delay %s", i+1, want)
			}
		}
	}
	m.seen["delayed after a burst"]++
}
