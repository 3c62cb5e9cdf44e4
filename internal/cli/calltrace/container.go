package calltrace

import (
	"encoding/json"
	"regexp"
	"strings"
)

// containerPrefix matches what docker compose logs, kubectl logs --prefix, --timestamps and the
// files of a Kubernetes node put before a container's line. The first two name the container.
var containerPrefix = regexp.MustCompile(`^(?:(?:\x1b\[[\d;]*m)*([\w.@-]+) +\|(?:\x1b\[0m)? (?:\x1b\[0m)?|\[pod/[^/]+/([^\]]+)\] )?` +
	`(?:\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-][\d:]+) (stdout|stderr) ([FP]) |\d{4}-\d\d-\d\dT[\d:]{8}\.\d{9}(?:Z|[+-][\d:]+) )?`)

// replica matches the end of a container's name that differs within a service.
var replica = regexp.MustCompile(`[-_]\d+$|\.\d+\.\w+@.*`)

// dockerPart is a little less than the 16 KiB at which Docker splits a line.
const dockerPart = 16_000

// containerLine is a line as a container wrote it.
type containerLine struct {
	text, service, stream string
	partial               bool // it continues in the next line of its stream
}

// unwrap removes what a container runtime has added to a line.
func unwrap(row string) containerLine {
	if strings.Contains(row, `"log"`) {
		var entry struct{ Log, Stream string } // Docker's json-file
		if json.Unmarshal([]byte(row), &entry) == nil && entry.Log != "" && entry.Stream != "" {
			text, ended := strings.CutSuffix(entry.Log, "\n")
			return containerLine{text: strings.TrimSuffix(text, "\r"), stream: entry.Stream, partial: !ended && len(text) >= dockerPart}
		}
	}
	m := containerPrefix.FindStringSubmatch(row)
	return containerLine{text: row[len(m[0]):], service: replica.ReplaceAllString(m[1], "") + m[2], stream: m[3], partial: m[4] == "P"}
}

// container reads the output of containers.
//
// Lines that are not requests are skipped, but the first request must be within 10,000 lines and 16
// MiB.
type container struct {
	parts   map[bool]string // the start of a split line, by whether it is on stderr
	service string          // of the current line
	first   string          // the first service with a call
}

// newContainer returns nil unless the lines are wrapped.
func newContainer(wrapped bool) *container {
	if !wrapped {
		return nil
	}
	return &container{parts: map[bool]string{}}
}

// line returns the container's line that ends in row, or "" if that goes on.
func (c *container) line(row string) (string, error) {
	l := unwrap(row)
	c.service = l.service
	isStderr := l.stream == "stderr"
	text := c.parts[isStderr] + l.text
	if len(text) > MaxRow {
		return "", errLongLine
	}
	if l.partial {
		c.parts[isStderr] = text
		return "", nil
	}
	delete(c.parts, isStderr)
	return text, nil
}

// checkService warns if the current call is from another service than the first one.
func (r *Reader) checkService() {
	c := r.container
	if c.first == "" {
		c.first = strings.Clone(c.service)
	}
	if c.service != c.first && c.service != "" {
		r.warn("both %.40q and %.40q log requests, so some may count twice; replay the log of one service", c.first, c.service)
	}
}
