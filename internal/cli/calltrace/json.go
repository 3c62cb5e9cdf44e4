package calltrace

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// maxPath is the longest dotted name of a nested object whose fields are read, in bytes.
const maxPath = 256

// jsonLines decodes one JSON object per line. Loggers omit empty fields, so a role gets
// its field from the first object that has one.
type jsonLines struct {
	r        *Reader
	names    values
	last     []string        // the names in the last object
	gaps     map[string]bool // fields that are empty in one of the first objects
	proxy    bool            // the first objects include requests with an address
	requests bool            // they are HTTP requests
}

// openJSON looks at the first objects from a line on, because the first alone may not be typical.
func (r *Reader) openJSON(from int) {
	j := &jsonLines{r: r, gaps: map[string]bool{}}
	for i := range maxPreamble {
		row, _ := r.lines.peek(from + i)
		if r.container != nil {
			row = unwrap(row).text
		}
		fields, _ := parseObject(row) // decode reports errors
		if isCaddyMessage(fields) {
			j.proxy = true
			continue
		}
		for name, text := range fields {
			j.gaps[name] = j.gaps[name] || absent(text)
			j.proxy = j.proxy || isAddress(name)
		}
		j.requests = j.requests || isRequest(slices.Collect(maps.Keys(fields)))
	}
	r.guessGateway(j.requests)
	r.decode, r.finish = j.decode, j.finish
}

func isObject(row string) bool { return strings.HasPrefix(strings.TrimSpace(row), "{") }

// caddyMessage matches the loggers of Caddy that are not its access log, although they may name a request.
var caddyMessage = regexp.MustCompile(`^(admin\.api|tls\.|http\.(log\.error|handlers\.|matchers\.|authentication\.))`)

func isCaddyMessage(fields map[string]string) bool { return caddyMessage.MatchString(fields["logger"]) }

func parseObject(row string) (map[string]string, error) {
	var object map[string]any
	dec := json.NewDecoder(strings.NewReader(row))
	dec.UseNumber()
	if err := dec.Decode(&object); err != nil {
		return nil, fmt.Errorf("expected one JSON object per line (jq -c writes that), got %.60q", row)
	}
	if !blank(row[dec.InputOffset():]) {
		return nil, errors.New("expected one JSON object per line, but more follows it")
	}
	fields := map[string]string{}
	flatten(fields, "", object)
	return fields, nil
}

// find returns the field for a role, or "". Unless the user has named it, a key that some
// objects leave empty, such as Caddy's user_id, gives way to one that they all have.
func (j *jsonLines) find(ro role, names []string) string {
	if ro == keyRole && j.r.opts.Key == "" {
		full := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return j.gaps[name] })
		if i := j.r.find(ro, full); i >= 0 {
			return full[i]
		}
	}
	if i := j.r.find(ro, names); i >= 0 {
		return names[i]
	}
	return ""
}

func (j *jsonLines) decode(row string) (v values, err error) {
	if comment(row) {
		return v, errSkip
	}
	if !isObject(row) && (j.requests || j.r.container != nil) {
		return j.r.skip()
	}
	fields, err := parseObject(row)
	if err != nil {
		return v, err
	}
	names := slices.Sorted(maps.Keys(fields))
	if j.isMessage(names, fields) {
		return j.r.skip()
	}
	if i := forwardedAlias(names); i >= 0 {
		j.r.forwarded = fields[names[i]]
	}
	if i := j.r.findQuery(names); i >= 0 {
		j.r.setQuery(fields[names[i]])
	}
	for ro := range roles {
		if j.names[ro] == "" {
			if j.names[ro] = j.find(ro, names); j.names[ro] == "" {
				continue
			}
			j.r.use(ro, j.names[ro])
		}
		v[ro] = fields[j.names[ro]]
	}
	if timeOfDay(v[timeRole]) && fields["date"] != "" {
		v[timeRole] = fields["date"] + " " + v[timeRole]
	}
	j.last = names
	for i := range j.r.fields {
		if j.r.fieldNames[i] != "" || j.r.findField(i, names) >= 0 {
			j.r.fields[i] = fieldText(fields[j.r.fieldNames[i]])
		}
		if j.proxy && j.r.opts.Fields[i].Name == "path" {
			_, j.r.fields[i], _ = splitTarget(j.r.fields[i])
		}
	}
	if j.proxy {
		j.r.dropDashes()
		j.checkForwarded(names, fields)
	}
	if j.names[timeRole] == "" {
		return v, fmt.Errorf("no time field among %s; choose one with --time-column", list(names))
	}
	return v, nil
}

// isMessage reports whether an object is one of the proxy's own messages.
func (j *jsonLines) isMessage(names []string, fields map[string]string) bool {
	switch {
	case isCaddyMessage(fields):
		return true
	case !j.proxy || slices.ContainsFunc(names, isAddress):
		return false
	}
	hasText := fields["msg"]+fields["message"] != ""
	return hasText && fields["level"] != "" || j.requests && (hasText || j.r.find(timeRole, names) < 0)
}

// checkForwarded warns if an address that the user has not chosen differs from the forwarded one.
func (j *jsonLines) checkForwarded(names []string, fields map[string]string) {
	i := forwardedAlias(names)
	if i < 0 || absent(fields[names[i]]) {
		return
	}
	guessed := map[string]bool{j.names[keyRole]: j.r.opts.Key == ""}
	for n, f := range j.r.opts.Fields {
		guessed[j.r.fieldNames[n]] = f.Column == ""
	}
	for _, name := range names {
		if guessed[name] && isAddress(name) && !strings.Contains(fields[names[i]], j.r.address(fields[name])) {
			j.r.warnForwarded(name)
		}
	}
}

// finish reports a field that an option names but no object had.
func (j *jsonLines) finish() error {
	for ro := range roles {
		if want := j.r.option(ro); want != "" && want != None && j.names[ro] == "" {
			return fmt.Errorf("%s: --%s-column %q is in none of the objects", j.r.name, ro, want)
		}
	}
	if err := j.r.missingField(j.last); err != nil {
		return fmt.Errorf("%s: %w", j.r.name, err)
	}
	return nil
}

// flatten stores the values of object under dotted names, such as request.remote_ip.
func flatten(fields map[string]string, prefix string, object map[string]any) {
	for name, value := range object {
		name = prefix + name
		switch value := value.(type) {
		case nil:
		case map[string]any:
			if len(name) <= maxPath {
				flatten(fields, name+".", value)
			}
		case []any: // Caddy logs each header as an array
			items := make([]string, len(value))
			for i, item := range value {
				items[i] = fmt.Sprint(item)
			}
			separator := ", "
			if prefix == "request.headers." {
				separator = HeaderSeparator
			}
			fields[name] = strings.Join(items, separator)
		default:
			fields[name] = fmt.Sprint(value)
		}
	}
}
