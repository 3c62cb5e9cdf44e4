package calltrace

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// delimiters are in order of preference: a comma also occurs in numbers and dates.
const delimiters = "\t;|,"

// table decodes delimited text.
type table struct {
	r         *Reader
	delimiter string
	header    []string // nil: none
	width     int
	cols      [roles]int
	date      int // a date column that goes with a time of day, or -1
}

// sniff finds the delimiter of a row, and splits it.
func sniff(row string) (delimiter string, fields []string) {
	var unquoted strings.Builder
	for i, part := range strings.Split(row, `"`) {
		if i%2 == 0 {
			unquoted.WriteString(part + `"`)
		}
	}
	delimiter = ","
	for _, d := range strings.Split(delimiters, "") {
		if strings.Contains(unquoted.String(), d) && (d != "\t" || !paddedWithTabs(row)) {
			delimiter = d
			break
		}
	}
	fields, _ = split(row, delimiter, func() (string, error) { return `"`, nil })
	return delimiter, fields
}

// paddedWithTabs reports whether all tabs are at the edges of comma-separated fields.
func paddedWithTabs(row string) bool {
	return !slices.ContainsFunc(strings.Split(row, ","), func(f string) bool { return strings.Contains(strings.TrimSpace(f), "\t") })
}

// split splits a row as RFC 4180 does, calling more for the next line of a quoted field.
// Unlike encoding/csv, it allows spaces around quoted fields and bounds the row's size.
func split(row, delimiter string, more func() (string, error)) (fields []string, err error) {
	padding := strings.Trim(" \t", delimiter)
	for size, found := len(row), true; found; {
		var field strings.Builder
		var quoted bool
		for row, quoted = strings.CutPrefix(strings.TrimLeft(row, padding), `"`); quoted; {
			text, rest, closed := strings.Cut(row, `"`)
			field.WriteString(text)
			if closed {
				if row, quoted = strings.CutPrefix(rest, `"`); quoted {
					field.WriteByte('"')
				}
				continue
			}
			field.WriteByte('\n')
			row, err = more()
			if size += len(row) + 1; err == io.EOF || size > MaxRow {
				return nil, errors.New("a quoted field has no closing quote")
			} else if err != nil {
				return nil, err
			}
		}
		var text string
		text, row, found = strings.Cut(row, delimiter)
		fields = append(fields, strings.TrimSpace(field.String()+text))
	}
	return fields, nil
}

// trimEmpty drops empty fields from the end.
func trimEmpty(fields []string) []string {
	for len(fields) > 0 && fields[len(fields)-1] == "" {
		fields = fields[:len(fields)-1]
	}
	return fields
}

// openTable chooses the columns from the first row.
func (r *Reader) openTable(row string, isHeader bool) (err error) {
	delimiter, names := sniff(row)
	names = trimEmpty(names)
	t := &table{r: r, delimiter: delimiter, width: max(2, len(names)), date: -1}
	r.decode, r.times.decimalComma = t.decode, delimiter == ";"
	if isHeader {
		t.header = names
	} else {
		if len(names) > 2 && r.opts.Time+r.opts.Cost+r.opts.Key == "" {
			return fmt.Errorf("%d fields and no header; give positions with --time-column, --cost-column and --key-column", len(names))
		}
		names = nil
	}
	for len(names) < t.width {
		names = append(names, strconv.Itoa(len(names)+1))
	}
	r.guessGateway(isRequest(names))
	if t.cols, err = r.choose(names); err != nil {
		return err
	}
	used := func(i int) bool {
		return i == t.date || slices.Contains(t.cols[:], i) || slices.Contains(r.fieldCols, i)
	}
	if t.cols[timeRole] < 0 {
		if used(0) || len(t.header) > 2 {
			return fmt.Errorf("no time column among %s; choose one with --time-column", list(names))
		}
		t.cols[timeRole] = 0
		r.use(timeRole, names[0])
	}
	if i := named(names, "date"); !used(i) {
		t.date = i
	}
	if t.width == 2 && t.cols[costRole] < 0 && r.opts.Cost == "" && !used(1) && (r.opts.Fields == nil || !isHeader) &&
		!slices.Contains(knownNames[keyRole], normalise(names[1])) {
		t.cols[costRole] = 1
		if len(t.header) == 2 {
			r.warn("using the unrecognised column %.40q as the cost; change this with --key-column 2 or --cost-column none", names[1])
		}
	}
	var ignored []string
	for i, name := range t.header {
		if !used(i) {
			ignored = append(ignored, name)
		} else if slices.Contains(names[i+1:], name) && !slices.Contains([]string{r.opts.Time, r.opts.Cost, r.opts.Key}, strconv.Itoa(i+1)) {
			r.warn("several columns are named %.40q; using the first", name)
		}
	}
	if len(ignored) > 0 && t.cols[costRole] < 0 && r.opts.Cost == "" && r.opts.Fields == nil {
		r.warn("each call costs 1; to charge one of %s, use --cost-column", list(ignored))
	}
	return nil
}

func (t *table) decode(row string) (values, error) {
	if t.cols[timeRole] == 0 && comment(row) { // any other column may start with #
		return values{}, errSkip
	}
	fields, err := split(row, t.delimiter, t.r.lines.next)
	fields = trimEmpty(fields)
	switch {
	case err != nil:
		return values{}, err
	case len(fields) == 0, slices.Equal(fields, t.header): // concatenated files repeat the header
		return values{}, errSkip
	case len(fields) > t.width:
		return values{}, fmt.Errorf("%d fields, expected at most %d; quote values that contain %q", len(fields), t.width, t.delimiter)
	}
	t.r.pickFields(fields)
	v := pick(t.cols, fields)
	if t.date >= 0 && t.date < len(fields) && timeOfDay(v[timeRole]) {
		v[timeRole] = fields[t.date] + " " + v[timeRole]
	}
	return v, nil
}
