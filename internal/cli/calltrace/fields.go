package calltrace

import (
	"fmt"
	"strings"
)

// Field asks for a further column, whose text goes into Call.Fields.
type Field struct {
	Name   string
	Column string // a name or position that must exist, or None; "": found by Name, if possible

	// Where a request has the field, if it is in a header or a query parameter.
	Header, Parameter string
}

// HeaderSeparator is between the values of a header that a request has repeated.
const HeaderSeparator = "\n"

// maxField is the most bytes of a field that are kept: more than a proxy accepts in a request line.
const maxField = 64 << 10

// headerPrefixes precede a header's name in the logs of Caddy, Traefik, nginx, Cloudflare and CloudFront.
var headerPrefixes = []string{"request.headers.", "request_", "http_", "ClientRequest", "cs", ""}

// fieldAliases are what common loggers call a field, normalised, best first.
var fieldAliases = map[string][]string{
	"ip":     addressNames,
	"user":   strings.Fields("userid username remoteuser clientusername csusername"),
	"key":    strings.Fields("apikey"),
	"method": strings.Fields("requestmethod httpmethod clientrequestmethod csmethod"),
	"path":   strings.Fields("requestpath requesturi uri xenvoyoriginpath clientrequestpath clientrequesturi csuristem"),
	"host":   strings.Fields("requesthost httphost authority clientrequesthost xhostheader cshost"),
	"status": strings.Fields("outcome statuscode httpstatus responsestatus responsecode downstreamstatus edgeresponsestatus scstatus"),
}

// Column returns the column of Options.Fields[i], or "" if the rows so far had none.
func (r *Reader) Column(i int) string { return r.fieldNames[i] }

// findField returns the index of the column for Options.Fields[i], or -1.
func (r *Reader) findField(i int, names []string) int {
	f := r.opts.Fields[i]
	candidates := []string{f.Column}
	switch {
	case f.Column != "":
	case r.gateway && f.Header != "":
		for _, prefix := range headerPrefixes {
			candidates = append(candidates, prefix+f.Header)
		}
		candidates = append(candidates, f.Name)
	case r.gateway && f.Parameter != "":
		candidates = []string{f.Name}
	default:
		candidates = append([]string{f.Name}, fieldAliases[normalise(f.Name)]...)
	}
	for _, want := range candidates {
		if col := named(names, want); col >= 0 {
			r.fieldNames[i], r.fieldIsAddress[i] = names[col], isAddress(names[col])
			return col
		}
	}
	return -1
}

// missingField reports a column that an option names and the trace lacks.
func (r *Reader) missingField(names []string) error {
	for i, f := range r.opts.Fields {
		if f.Column != "" && f.Column != None && r.fieldNames[i] == "" {
			return fmt.Errorf("column %q for %s is not among %s", f.Column, f.Name, list(names))
		}
	}
	return nil
}

// pickFields copies the wanted fields of a row into r.fields.
func (r *Reader) pickFields(row []string) {
	if r.forwardedCol >= 0 && r.forwardedCol < len(row) {
		r.forwarded = row[r.forwardedCol]
	}
	if r.queryCol >= 0 && r.queryCol < len(row) {
		r.setQuery(row[r.queryCol])
	}
	for i, col := range r.fieldCols {
		if col >= 0 && col < len(row) {
			r.fields[i] = fieldText(row[col])
		}
	}
}

// fieldText copies a value. Of one that is too long, it keeps enough to tell so.
func fieldText(s string) string { return strings.Clone(s[:min(len(s), maxField+1)]) }
