package resp

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"limitd/internal/service"
)

// The step of TestMixesOfFeatures for the view of keys.

var mixViewer = &User{Name: "viewer", May: MayLimit | MayRead, Keys: []string{"viewed"}}

// viewKeys charges or holds a unit. A search at any node must then show what a peek shows, and no other user's key.
func (m *mix) viewKeys() {
	const key, limit = "viewed", "fixed:3/1m"
	m.named++
	name := fmt.Sprint("view", m.named)
	verdict := m.do(mixViewer, oneOf(m, []string{"RL.TAKE", key, limit, "ID", name}, []string{"RL.RESERVE", name, "5s", "1", key, limit})...)[0]
	m.confirm()
	reply := m.send(m.rnd.IntN(2), m.rnd.IntN(2), mixViewer, "RL.KEYS", "*")
	if m.down {
		if strings.HasPrefix(reply, "{") {
			m.failf("without a quorum, a search replied %s", reply)
		}
		return
	}
	var page service.KeyPage
	if json.Unmarshal([]byte(reply), &page) != nil || len(page.Keys) > 1 {
		m.failf("a search replied %s", reply)
	}
	remaining := "3"
	for _, k := range page.Keys {
		remaining = strconv.FormatInt(k.Value.Limits[0].Remaining, 10)
		if k.Key != key || (verdict == "0" && k.DeniedSince == nil) {
			m.failf("after the verdict %s, a search replied %s", verdict, reply)
		}
		m.seen["found a denied key"] += oneIf(k.DeniedSince != nil)
	}
	if m.do(mixViewer, "RL.PEEK", key, limit)[2] != remaining {
		m.failf("a search replied %s", reply)
	}
}
