package resp

import (
	"fmt"
	"strconv"
	"strings"
)

// The step of TestMixesOfFeatures for transactions.

var mixWatcher = &User{Name: "watcher", May: MayData, Keys: []string{"slot:*"}}

// watchWindow counts in one of many watched keys, as Dramatiq does. The transaction must run exactly if no watched
// key has changed meanwhile. If it fails, a client that ignores an error from EXEC must still notice.
func (m *mix) watchWindow() {
	if m.down {
		return
	}
	watch := []string{"WATCH"}
	for i := range 300 {
		watch = append(watch, fmt.Sprint("slot:", i))
	}
	m.confirm()
	before, _ := strconv.Atoi(m.do(mixWatcher, "GET", "slot:0")[0])
	var clients [2]session
	for i := range clients {
		clients[i].use(m.nodes[i][m.rnd.IntN(2)].srv)
		clients[i].become(mixWatcher)
		if reply := clients[i].do(watch...); reply != "+OK\r\n" {
			m.failf("WATCH replied %q", reply)
		}
	}
	changed := false
	change := func() { changed = !m.lacksRoom(strings.Join(m.do(mixWatcher, "INCR", "slot:299"), " ")) }
	oneOf(m, change, m.requestOrSettle, m.pass, m.edit, m.fault, m.fault)()
	m.confirm()
	for i := range clients {
		clients[i].feed(script("MULTI;INCR slot:0"))
		reply, closed := clients[i].feed(script("EXEC"))
		want, situation := fmt.Sprintf("*1\r\n:%d\r\n", before+1), "transaction ran"
		switch {
		case m.down:
			want, situation = "-CLUSTERDOWN", "transaction without a quorum"
		case m.lacksRoom(strings.TrimPrefix(reply, "*1\r\n-")) && !changed:
			want, situation = "*1\r\n-OOM", "transaction without room"
		case changed:
			want, situation = "*-1", "transaction met a change"
		}
		if !strings.HasPrefix(reply, want) || (closed != nil) != (want[0] == '-') {
			m.failf("EXEC replied %q and ended with %v, want %q", reply, closed, want)
		}
		m.seen[situation]++
	}
}
