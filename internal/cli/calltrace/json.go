package calltrace

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxPath is the longest dotted name of a nested object whose fields are read, in bytes.
const maxPath = 256

// jsonLines decodes one JSON object per line. Loggers omit empty fields, so a role gets
// its field from the first object that has one.
type jsonLines struct {
	r     *Reader
	names values
	last  []string // the names in the last object
}

func (j *jsonLines) decode(row string) (v values, err error) {
	if comment(row) {
		return v, errSkip
	}
	var object map[string]any
	dec := json.NewDecoder(strings.NewReader(row))
	dec.UseNumber()
	if err := dec.Decode(&object); err != nil {
		return v, fmt.Errorf("expected one JSON object per line (jq -c writes that), got %.60q", row)
	}
	if !blank(row[dec.InputOffset():]) {
		return v, errors.New("expected one JSON object per line, but more follows it")
	}
	fields := map[string]string{}
	flatten(fields, "", object)
	names := slices.Sorted(maps.Keys(fields))
	for ro := range roles {
		if j.names[ro] == "" {
			i := j.r.find(ro, names)
			if i < 0 {
				continue
			}
			j.names[ro] = names[i]
			j.r.use(ro, names[i])
		}
		v[ro] = fields[j.names[ro]]
	}
	j.last = names
	for i := range j.r.fields {
		if j.r.fieldNames[i] != "" || j.r.findField(i, names) >= 0 {
			j.r.fields[i] = fieldText(fields[j.r.fieldNames[i]])
		}
	}
	if j.names[timeRole] == "" {
		return v, fmt.Errorf("no time field among %s; choose one with --time-column", list(names))
	}
	return v, nil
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
		default:
			fields[name] = fmt.Sprint(value)
		}
	}
}
