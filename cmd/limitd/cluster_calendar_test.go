package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/tidwall/redcon"

	"limitd/internal/testutil/nettest"
)

func TestCalendarCommand(t *testing.T) {
	ln := nettest.Listen(t)
	sent := make(chan string, 1)
	go redcon.Serve(ln, func(conn redcon.Conn, cmd redcon.Command) {
		line := string(bytes.Join(cmd.Args, []byte(" ")))
		offset, sets := strings.CutPrefix(line, "RL.CLUSTER CALENDAR ")
		switch {
		case line == "INFO raft":
			conn.WriteBulkString("calendar_date_ms:86400000\r\ncalendar_offset_ms:1000\r\ncalendar_drift_ms:7000\r\ncalendar_drift_known:1\r\n")
		case sets:
			sent <- offset
			conn.WriteString("OK")
		case line == "auth -1":
			conn.WriteString("OK")
		default:
			conn.WriteError("ERR unknown command")
		}
	}, nil, nil)
	for _, c := range []struct{ args, sets, says string }{
		{"", "", "1970-01-02T00:00:00Z"},
		{"--json", "", `"drift_ms"`},
		{"--sync", "-6000", "-6000"},
		{"0", "0", "offset_ms"},
		{"-5 --json", "-5", `"offset_ms"`},
		{"-6h", "-21600000", "-21600000"},
		{"-- -1.5s", "-1500", "-1500"},
		{"--password -1 +1m", "60000", "60000"},
		{"-6h -h", "", "Usage:"},
		{"-6h --sync", "", "either one OFFSET"},
		{"1 2", "", "either one OFFSET"},
		{"1us", "", "invalid offset"},
		{"99999999999999999999", "", "invalid offset"},
		{"--snyc", "", "unknown flag"},
	} {
		var out strings.Builder
		root := newRoot()
		root.SetOut(&out)
		root.SetArgs(strings.Fields("cluster --addr " + ln.Addr().String() + " calendar " + c.args))
		if err := root.ExecuteContext(t.Context()); err != nil {
			out.WriteString(err.Error())
		}
		set := ""
		if len(sent) > 0 {
			set = <-sent
		}
		if set != c.sets || !strings.Contains(out.String(), c.says) {
			t.Errorf("calendar %s: set %q and said %q, want %q and %q", c.args, set, &out, c.sets, c.says)
		}
	}
}
