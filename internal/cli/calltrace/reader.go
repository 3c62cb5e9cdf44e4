// Package calltrace reads recorded calls for simulation: delimited text, JSON lines and
// the access logs of proxies. It detects the format, picks the time, cost and key
// columns, and returns the calls in time order using bounded memory.
//
// What the reader has to assume is reported through Options.Warn. What it cannot read is
// an error that names the line. Messages refer to the flags that Options mirrors.
//
// The format is detected from the content. Files may be gzipped, and in UTF-8 or in UTF-16 with a
// byte order mark.
//
//   - CSV may use commas, tabs, semicolons or |. Its header may follow up to 49 title lines.
//   - JSON lines include the logs of Caddy, Traefik, Istio, Envoy Gateway, Cloudflare and
//     CloudFront. Nested fields have dotted names, such as usage.tokens.
//   - Text logs may be in the common or combined format (nginx, Apache, Traefik), or come from
//     HAProxy, Envoy, Istio, or an AWS Application or Classic Load Balancer. Their columns are
//     time, ip (the default key), forwarded_for, host, remote_user, request, method, path, status,
//     bytes, query, referer and user_agent.
//   - W3C extended logs name their columns in the #Fields: line.
package calltrace

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"time"

	"limitd/internal/base/osutil"
	"limitd/internal/policy"
)

// Limits on the input.
const (
	MaxRow         = 1 << 20 // bytes in a row
	MaxValue       = 4096    // bytes in a time, cost or key
	MaxCost        = 1 << 61 // in either direction
	DefaultReorder = 100_000
	MaxReorder     = 10_000_000
)

// None, as Options.Cost or Options.Key, says that the trace has no such column.
const None = "none"

// Call is one row of a trace.
type Call struct {
	Line int
	Text string // the time as written
	At   int64  // ns since 1970
	Cost int64  // 0 is a peek, below 0 a refund
	Key  string

	Fields []string // one for each of Options.Fields
	Query  string   // of a request, with Options.Query
}

// Options override what the reader detects. The zero value is valid.
type Options struct {
	Time, Cost, Key string         // --time-column and so on: a name, or a position from 1
	Unit            string         // --time-unit of numeric times: s, ms, us, ns or day
	DateOrder       string         // --date-order of dates like 03/04/2026: dmy or mdy
	Zone            *time.Location // --time-zone of times without an offset; nil: UTC
	Reorder         int            // --reorder: how many rows late a row may be
	Hops            int            // --proxy-hops: the client's place in a forwarded-for list, from its end; 0: the last
	Proxies         policy.Proxies // --trusted-proxies, instead of Hops
	Gateway         *bool          // --gateway: the rows are HTTP requests; nil: detected
	Warn            func(string)   // called once per kind of assumption

	// With Fields, there is no key, and only a column named cost is taken for the cost.
	Fields []Field
	Query  bool // fill in Call.Query
}

// Reader reads one trace.
type Reader struct {
	name   string
	opts   Options
	warned map[string]bool
	lines  *lines
	decode func(row string) (values, error) // set by detect
	finish func() error                     // checks the whole trace; may be nil
	times  timeParser

	container             *container // nil: the lines are not wrapped
	gateway               bool       // the rows are HTTP requests
	skipped, firstSkipped int        // lines that are not requests: how many, and the number of the first

	keyName      string // "": no key so far
	keyIsAddress bool

	forwardedCol, queryCol int    // -1: none; not used in JSON
	queryName              string // "": no such column so far
	forwarded, query       string // of the current row; filled by decode
	anyForwarded           bool

	fieldNames     []string // the columns of opts.Fields
	fieldIsAddress []bool
	fieldCols      []int    // their positions, except in JSON
	fields         []string // their values in the current row; filled by decode

	pending sorter
	last    Call  // the last call returned
	err     error // returned once pending is empty
}

// NewReader checks the options and detects the format. name is used in messages.
func NewReader(name string, in io.Reader, o Options) (*Reader, error) {
	switch {
	case o.Unit != "" && o.Unit != dayUnit && unitDigits[o.Unit] == 0:
		return nil, fmt.Errorf("--time-unit must be s, ms, us, ns or day, not %q", o.Unit)
	case o.DateOrder != "" && o.DateOrder != "dmy" && o.DateOrder != "mdy":
		return nil, fmt.Errorf("--date-order must be dmy or mdy, not %q", o.DateOrder)
	case o.Reorder < 0 || o.Reorder > MaxReorder:
		return nil, fmt.Errorf("--reorder must be 0 to %d, not %d", MaxReorder, o.Reorder)
	case o.Hops < 0 || o.Hops > MaxHops:
		return nil, fmt.Errorf("--proxy-hops must be 1 to %d, not %d", MaxHops, o.Hops)
	case o.Hops > 0 && o.Proxies != nil:
		return nil, errors.New("give --proxy-hops or --trusted-proxies, not both")
	case o.Time == None:
		return nil, fmt.Errorf("--time-column cannot be %s: every call needs a time", None)
	}
	r := &Reader{name: name, opts: o, warned: map[string]bool{}, fieldNames: make([]string, len(o.Fields)), fieldIsAddress: make([]bool, len(o.Fields))}
	r.times = timeParser{unit: o.Unit, order: o.DateOrder, zone: o.Zone, warn: r.warn}
	var err error
	if r.lines, err = newLines(in); err != nil {
		return nil, fmt.Errorf("%s: %w", name, plain(err))
	}
	if err := r.detect(); err != nil {
		return nil, r.At(r.lines.number+1, err)
	}
	return r, nil
}

// Name returns the name given to NewReader.
func (r *Reader) Name() string { return r.name }

// Gateway reports whether the rows are HTTP requests, to be read as forward-auth reads them.
func (r *Reader) Gateway() bool { return r.gateway }

// QueryColumn returns the column of Call.Query, or "" if the rows so far had none.
func (r *Reader) QueryColumn() string { return r.queryName }

// Keyed reports whether the rows read so far have a key column.
func (r *Reader) Keyed() bool { return r.keyName != "" }

// KeyColumn returns the name of the key column, or "" if the rows so far had none.
func (r *Reader) KeyColumn() string { return r.keyName }

// At adds the trace's name and a line number to err.
func (r *Reader) At(line int, err error) error {
	return fmt.Errorf("%s:%d: %w", r.name, line, plain(err))
}

// plain rewords an error from reading the file.
func plain(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("the file is truncated")
	}
	return osutil.Cause(err)
}

// Next returns the next call by time, and io.EOF after the last. Calls at the same time
// keep the order of the file. The calls before a bad row are returned before its error.
func (r *Reader) Next() (Call, error) {
	for r.err == nil && r.pending.len() <= r.opts.Reorder {
		r.err = r.read()
	}
	if r.pending.len() > 0 {
		r.last = r.pending.pop()
		return r.last, nil
	}
	if r.err == io.EOF && r.pending.moved > 0 {
		r.warn("sorted the calls by time; rows out of order: %d", r.pending.moved)
	}
	r.pending = sorter{}
	return Call{}, r.err
}

// read adds the next row's call, if it has one, to pending.
func (r *Reader) read() error {
	row, err := r.lines.next()
	if err == nil && r.container != nil {
		row, err = r.container.line(row)
	}
	line := r.lines.number
	switch {
	case err == io.EOF:
		return cmp.Or(r.end(), err)
	case err != nil:
		return r.At(line, err)
	case blank(row):
		return nil
	}
	if r.opts.Fields != nil {
		r.fields = make([]string, len(r.opts.Fields))
	}
	r.forwarded, r.query = "", ""
	v, err := r.decode(row)
	if err == errSkip {
		return nil
	} else if err != nil {
		return r.At(line, err)
	}
	c, err := r.call(line, v)
	if err != nil {
		return r.At(line, err)
	}
	if c.At < r.last.At {
		return r.At(line, fmt.Errorf("time %s is before the one of line %d, %s, and more than %d rows late; sort the file or raise --reorder",
			c.Text, r.last.Line, r.last.Text, r.opts.Reorder))
	}
	if r.container != nil {
		r.checkService()
	}
	r.pending.push(c)
	return nil
}

// skip counts the current line as one of the server's own messages.
func (r *Reader) skip() (values, error) {
	r.skipped++
	r.firstSkipped = cmp.Or(r.firstSkipped, r.lines.number)
	return values{}, errSkip
}

// end checks the trace as a whole.
func (r *Reader) end() error {
	if r.skipped > 0 {
		r.warn("lines skipped because they are not requests: %d; the first is line %d", r.skipped, r.firstSkipped)
	}
	if r.opts.Proxies != nil && !r.anyForwarded {
		r.warn("--trusted-proxies has no effect, because no address was read together with a forwarded-for list")
	}
	if r.finish == nil {
		return nil
	}
	return r.finish()
}

func (r *Reader) warn(format string, args ...any) {
	if r.opts.Warn != nil && !r.warned[format] {
		r.warned[format] = true
		r.opts.Warn(r.name + ": " + fmt.Sprintf(format, args...))
	}
}
