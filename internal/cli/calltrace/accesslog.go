package calltrace

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// logFormat is a proxy's text log. The groups of its line are named after accessColumns,
// except for rest, which is searched for a forwarded-for list.
type logFormat struct{ line *regexp.Regexp }

// accessColumns are the columns of all logFormats, in the order of their positions.
var accessColumns = strings.Fields("host ip remote_user time request status bytes referer user_agent method path forwarded_for query")

// newLogFormat expands "<name>" to a quoted string, and ADDRESS to the client's address and port.
func newLogFormat(pattern string) logFormat {
	pattern = regexp.MustCompile(`"<(\w+)>"`).ReplaceAllString(pattern, `"(?P<$1>(?:[^"\\]|\\.)*)"`)
	pattern = strings.ReplaceAll(pattern, "ADDRESS", `\[?(?P<ip>[0-9A-Fa-f.:]+)\]?:\d+`)
	return logFormat{regexp.MustCompile(pattern)}
}

var logFormats = []logFormat{
	// The common and combined formats, optionally after a virtual host.
	newLogFormat(`^(?:(?P<host>[^\s,]+)\s+)??(?P<ip>[^\s,]+)(?:, ?[^\s,]+)*\s+-\s+(?P<remote_user>\S.*?)\s+\[(?P<time>[^\]]+)\]\s+"<request>"` +
		`(?:\s+(?P<status>\S+)\s+(?P<bytes>\S+)(?:\s+"<referer>"\s+"<user_agent>"(?P<rest>.*))?)?`),
	// AWS Application and Classic Load Balancers.
	newLogFormat(`^(?:\w+ )?(?P<time>\d{4}-\S+Z) \S+ ADDRESS \S+(?: [-\d.]+){3} (?P<status>\S+) \S+ \S+ (?P<bytes>\S+) "<request>"(?: "<user_agent>")?`),
	// HAProxy's httplog and tcplog, after any syslog prefix.
	newLogFormat(`(?:^|\s)ADDRESS \[(?P<time>[^\]]+)\] \S+ \S+/\S+ [-+\d/]+ (?:(?P<status>-?\d+) )?\+?(?P<bytes>\d+) (?P<rest>[^"]*)(?:"<request>")?`),
	// Envoy's default format, and Istio's, which has more fields.
	newLogFormat(`^\[(?P<time>\d{4}-[^\]]+)\] "<request>" (?P<status>\d+) .*?\d+ (?P<bytes>\d+) \d+ \S+ "<forwarded_for>" "<user_agent>" "[^"]*" "<host>" "[^"]*"` +
		`(?: \S+ \S+ \S+ ADDRESS)?`),
}

// findLogFormat returns the format and the fields of a row, or nil if it is not a request.
func findLogFormat(row string) (*logFormat, []string) {
	for i := range logFormats {
		if fields := logFormats[i].split(row); fields != nil {
			return &logFormats[i], fields
		}
	}
	return nil, nil
}

// logEscape matches how nginx and Apache write quotes, backslashes and bytes outside ASCII.
var logEscape = regexp.MustCompile(`\\(x[0-9A-Fa-f]{2}|["\\])`)

func unescape(text string) string {
	if !strings.Contains(text, `\`) {
		return text
	}
	return logEscape.ReplaceAllStringFunc(text, func(escape string) string {
		plain, _ := strconv.Unquote(`"` + escape + `"`)
		return plain
	})
}

// addressList matches a field in quotes, or one of HAProxy's captured headers.
var addressList = regexp.MustCompile(`["{|]((?:[^"{}|]*, ?)?(?:\d+(?:\.\d+){3}(?::\d+)?|\[?[0-9A-Fa-f]*:[0-9A-Fa-f]*:[0-9A-Fa-f:.\]]+))["}|]`)

// split returns the accessColumns of a row, or nil if it has another format.
func (f *logFormat) split(row string) []string {
	m := f.line.FindStringSubmatch(strings.TrimSpace(strings.ReplaceAll(row, "\u00a0", " ")))
	if m == nil {
		return nil
	}
	v := map[string]string{}
	for i, name := range f.line.SubexpNames() {
		v[name] = unescape(m[i])
	}
	if list := addressList.FindStringSubmatch(v["rest"]); list != nil {
		v["forwarded_for"] = list[1]
	}
	method, target, _ := strings.Cut(v["request"], " ")
	target, _, _ = strings.Cut(target, " ")
	host, path, query := splitTarget(target)
	v["method"], v["host"], v["path"], v["query"] = method, cmp.Or(host, v["host"]), path, query
	if v["bytes"] == "-" { // Apache's way to write 0
		v["bytes"] = "0"
	}
	fields := make([]string, len(accessColumns))
	for i, name := range accessColumns {
		fields[i] = v[name]
	}
	return fields
}

var (
	ipColumn        = slices.Index(accessColumns, "ip")
	forwardedColumn = slices.Index(accessColumns, "forwarded_for")
)

func (r *Reader) openAccessLog(f *logFormat, first []string) error {
	names := slices.Clone(accessColumns)
	if first[ipColumn] == "" { // Envoy's default format has only the forwarded-for list
		names[ipColumn] = "-"
	}
	r.setGateway(true)
	cols, err := r.choose(names)
	r.decode = func(row string) (values, error) {
		if comment(row) {
			return values{}, errSkip
		}
		fields := f.split(row)
		if fields == nil {
			return r.skip()
		}
		forwarded := fields[forwardedColumn]
		if absent(forwarded) {
			fields[forwardedColumn] = fields[ipColumn]
		} else if first[ipColumn] != "" && (cols[keyRole] == ipColumn && r.opts.Key == "" || slices.Contains(r.fieldCols, ipColumn)) {
			r.warnForwarded("ip")
		}
		r.pickFields(fields)
		r.forwarded = forwarded
		r.dropDashes()
		return pick(cols, fields), nil
	}
	return err
}

// absent reports whether text is a log's way to write that there is no value.
func absent(text string) bool { return text == "" || text == "-" }

// dropDashes empties the fields of the current row that the log has no value for.
func (r *Reader) dropDashes() {
	for i, text := range r.fields {
		if absent(text) {
			r.fields[i] = ""
		}
	}
}

// openW3C reads the extended log format of CloudFront and IIS, whose times are UTC.
func (r *Reader) openW3C(directive string) error {
	names := strings.Fields(directive)[1:]
	r.setGateway(true)
	cols, err := r.choose(names)
	if err == nil && cols[timeRole] < 0 {
		err = fmt.Errorf("no time column among %s; choose one with --time-column", list(names))
	}
	date := slices.Index(names, "date")
	r.decode = func(row string) (values, error) {
		fields := strings.Fields(row)
		switch {
		case fields[0] == w3cFields && !slices.Equal(fields[1:], names):
			return values{}, errors.New("the fields change here; split the file")
		case comment(row):
			return values{}, errSkip
		case strings.Contains(row, "\t"):
			fields = strings.Split(strings.TrimSpace(row), "\t")
		}
		if len(fields) != len(names) {
			return values{}, fmt.Errorf("%d fields, but %s names %d", len(fields), w3cFields, len(names))
		}
		r.pickFields(fields)
		r.dropDashes()
		v := pick(cols, fields)
		if date >= 0 && timeOfDay(v[timeRole]) {
			v[timeRole] = fields[date] + "T" + v[timeRole] + "Z"
		}
		return v, nil
	}
	return err
}

const w3cFields = "#Fields:"
