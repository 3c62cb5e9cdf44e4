package calltrace

import (
	"errors"
	"regexp"
	"strings"
)

const logString = `"((?:[^"\\]|\\.)*)"`

// accessLine matches the common and combined log formats, optionally after a virtual
// host. Any further fields are ignored.
var accessLine = regexp.MustCompile(`^(?:([^\s,]+)\s+)??([^\s,]+)(?:, ?[^\s,]+)*\s+-\s+(\S.*?)\s+\[([^\]]+)\]\s+` + logString +
	`(?:\s+(\S+)\s+(\S+)(?:\s+` + logString + `\s+` + logString + `)?)?`)

// accessColumns are the groups of accessLine, then the parts of the request.
var accessColumns = []string{"host", "ip", "remote_user", "time", "request", "status", "bytes", "referer", "user_agent", "method", "path"}

func (r *Reader) openAccessLog() error {
	cols, err := r.choose(accessColumns)
	r.decode = func(row string) (values, error) {
		if comment(row) {
			return values{}, errSkip
		}
		m := accessLine.FindStringSubmatch(strings.TrimSpace(row))
		if m == nil {
			return values{}, errors.New(`not an access log line: expected address - user [time] "request"`)
		}
		method, path, _ := strings.Cut(m[5], " ")
		path = path[:strings.IndexAny(path+" ", " ?")]
		fields := append(m[1:], method, path)
		r.pickFields(fields)
		for i, text := range r.fields {
			if text == "-" && r.fieldNames[i] == "bytes" {
				r.fields[i] = "0"
			} else if text == "-" {
				r.fields[i] = ""
			}
		}
		v := pick(cols, fields)
		if v[costRole] == "-" { // Apache's way to write 0 bytes
			v[costRole] = "0"
		}
		return v, nil
	}
	return err
}
