package calltrace

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// role is what a column is used for.
type role int

const (
	timeRole role = iota
	costRole
	keyRole
	roles
)

func (ro role) String() string { return [roles]string{"time", "cost", "key"}[ro] }

// values are the texts of one row, by role.
type values [roles]string

// errSkip marks a row without a call, such as a comment.
var errSkip = errors.New("not a call")

// knownNames are the column names recognised for each role, normalised, best first.
var knownNames = [roles][]string{
	strings.Fields(`timestamp startutc time ts datetime timeiso8601 timelocal timeutc timestamputc eventtime starttime edgestarttimestamp
		createdat requestedat epoch unix unixtime unixtimestamp timeunix msec date at t`),
	strings.Fields(`cost weight units tokens quantity qty count hits amount`),
	append(strings.Fields(`key apikey userid user username uid clientid client customerid customer tenantid tenant accountid account`),
		addressNames...),
}

// normalise drops case and punctuation: "User ID", user_id and userId are one name.
func normalise(name string) string {
	return strings.Map(func(c rune) rune {
		if unicode.IsLetter(c) || unicode.IsDigit(c) {
			return unicode.ToLower(c)
		}
		return -1
	}, name)
}

var unitWords = map[string]string{
	"s": "s", "sec": "s", "secs": "s", "seconds": "s",
	"ms": "ms", "msec": "ms", "milli": "ms", "millis": "ms", "milliseconds": "ms",
	"us": "us", "µs": "us", "μs": "us", "usec": "us", "micro": "us", "micros": "us", "microseconds": "us",
	"ns": "ns", "nsec": "ns", "nano": "ns", "nanos": "ns", "nanoseconds": "ns",
}

var lastWord = regexp.MustCompile(`(\p{Lu}?\p{Ll}+|\p{Lu}+)\PL*$`)

// cutUnit splits a name such as time_ms, timeMillis or "Time (ms)" into its normalised
// stem and its unit.
func cutUnit(name string) (stem, unit string) {
	whole := normalise(name)
	if slices.Contains(knownNames[timeRole], whole) { // includes nginx's msec, which is in seconds
		return whole, ""
	}
	for _, stem := range knownNames[timeRole] {
		if rest, ok := strings.CutPrefix(whole, stem); ok && unitWords[rest] != "" {
			return stem, unitWords[rest]
		}
	}
	return whole, unitWords[normalise(lastWord.FindString(name))]
}

func (r *Reader) option(ro role) string { return values{r.opts.Time, r.opts.Cost, r.opts.Key}[ro] }

// named returns the index of the column with this name or position, or -1.
func named(names []string, want string) int {
	if want == "" || want == None {
		return -1
	}
	if i := slices.Index(names, want); i >= 0 {
		return i
	}
	if n, err := strconv.Atoi(want); err == nil && n >= 1 && n <= len(names) {
		return n - 1
	}
	if want = normalise(want); want == "forwardedfor" {
		return forwardedAlias(names)
	}
	return slices.IndexFunc(names, func(name string) bool { return want != "" && normalise(name) == want })
}

// find returns the index of the column for a role, or -1.
func (r *Reader) find(ro role, names []string) int {
	if want := r.option(ro); want != "" {
		return named(names, want)
	}
	taken := []int{named(names, r.opts.Time), named(names, r.opts.Cost), named(names, r.opts.Key)}
	best, rank := -1, len(knownNames[ro])
	if r.opts.Fields != nil {
		rank = [roles]int{timeRole: rank, costRole: 1}[ro]
	}
	for i, name := range names {
		stem := normalise(name)
		if ro == timeRole {
			stem, _ = cutUnit(name)
		}
		if k := slices.Index(knownNames[ro][:rank], stem); k >= 0 && !slices.Contains(taken, i) {
			best, rank = i, k
		}
	}
	return best
}

// choose finds the column for each role. One that an option names must exist.
func (r *Reader) choose(names []string) (cols [roles]int, err error) {
	r.forwardedCol, r.queryCol = forwardedAlias(names), r.findQuery(names)
	for ro := range roles {
		if cols[ro] = r.find(ro, names); cols[ro] >= 0 {
			r.use(ro, names[cols[ro]])
		} else if want := r.option(ro); want != "" && want != None {
			return cols, fmt.Errorf("--%s-column %q is not among the columns %s", ro, want, list(names))
		}
	}
	for i := range r.opts.Fields {
		r.fieldCols = append(r.fieldCols, r.findField(i, names))
	}
	return cols, r.missingField(names)
}

// use records that the named column has a role.
func (r *Reader) use(ro role, name string) {
	guessed := r.option(ro) == "" && normalise(name) != ro.String()
	if ro == keyRole {
		r.keyName, r.keyIsAddress = name, isAddress(name)
	}
	switch {
	case ro == timeRole && r.opts.Unit == "":
		_, r.times.unit = cutUnit(name)
	case ro == costRole && guessed:
		r.warn("using %.40q as the cost; change this with --cost-column NAME or none", name)
	case ro == keyRole && guessed:
		r.warn("limiting each %.40q separately; change this with --key-column NAME or none", name)
	}
}

// list quotes names for a message.
func list(names []string) string {
	if len(names) > 20 {
		return list(names[:20]) + " and more"
	}
	return fmt.Sprintf("%.40q", names)
}

func pick(cols [roles]int, fields []string) (v values) {
	for ro, i := range cols {
		if i >= 0 && i < len(fields) {
			v[ro] = fields[i]
		}
	}
	return v
}

// call parses a row's values. It copies what it keeps, so that the row can be freed.
func (r *Reader) call(line int, v values) (c Call, err error) {
	for ro := range roles {
		if len(v[ro]) > MaxValue {
			return c, fmt.Errorf("the %s is longer than %d bytes", ro, MaxValue)
		}
	}
	if r.keyIsAddress {
		v[keyRole] = r.address(v[keyRole])
	}
	if r.gateway {
		v[keyRole] = r.requestKey(v[keyRole])
	}
	for i, text := range r.fields {
		if r.fieldIsAddress[i] && len(text) <= maxField {
			r.fields[i] = r.address(text)
		}
		if header := r.opts.Fields[i].Header; header != "" && text == "REDACTED" {
			r.warn("the log hides the header %s, so it counts as missing", header)
			r.fields[i] = ""
		}
	}
	c = Call{Line: line, Text: strings.Clone(strings.Join(strings.Fields(v[timeRole]), " ")), Key: strings.Clone(v[keyRole]), Fields: r.fields, Query: r.query}
	if c.At, err = r.times.parse(c.Text); err != nil {
		return c, fmt.Errorf("time %.60q is %w", c.Text, err)
	}
	if r.Keyed() && absent(c.Key) {
		r.warn("line %d has no key; all such calls share one limit", line)
	}
	c.Cost, err = parseCost(v[costRole])
	return c, err
}

var scientific = regexp.MustCompile(`^-?\d(\.\d{1,30})?[eE][+-]?\d\d?$`)

// expand rewrites a number such as 1.5e+03 exactly as a decimal. Other text is unchanged.
func expand(s string) string {
	if !strings.ContainsAny(s, "eE") || !scientific.MatchString(s) {
		return s
	}
	n, _ := new(big.Rat).SetString(s)
	places, _ := n.FloatPrec()
	return n.FloatString(places)
}

func parseCost(s string) (int64, error) {
	if s == "" {
		return 1, nil
	}
	whole := expand(s)
	if i := strings.IndexAny(s, ".,"); i >= 0 && strings.Trim(s[i+1:], "0") == "" && s[i+1:] != "000" {
		whole = s[:i] // 2.0 is 2, but 2.000 may be 2000
	}
	n, err := strconv.ParseInt(whole, 10, 64)
	switch {
	case n > MaxCost || n < -MaxCost:
		return 0, fmt.Errorf("cost %.60q is out of range: at most 2^61", s)
	case err != nil:
		return 0, fmt.Errorf("cost %.60q is not a whole number in plain digits; if the column is not a cost, use --key-column or --cost-column", s)
	}
	return n, nil
}
