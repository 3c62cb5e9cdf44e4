package calltrace

import (
	"slices"
	"strings"

	"limitd/internal/policy"
)

// queryNames are what loggers call a query, and targetNames a path with its query; normalised, best first.
var (
	queryNames  = strings.Fields("query querystring args csuriquery")
	targetNames = strings.Fields("requesturi clientrequesturi requestpath xenvoyoriginpath uri path")
)

// isColumnOf reports whether a column has a field's name, or one of its aliases.
func isColumnOf(field, column string) bool {
	column = normalise(column)
	return column == field || slices.Contains(fieldAliases[field], column)
}

// isRequest reports whether the columns describe an HTTP request.
//
// CSV and JSON count as an access log if they have an address and a method, host or path.
// --gateway=false passes the columns on as written, as an application would.
func isRequest(names []string) bool {
	return slices.ContainsFunc(names, isAddress) && slices.ContainsFunc(names, func(name string) bool {
		return isColumnOf("method", name) || isColumnOf("path", name) || isColumnOf("host", name)
	})
}

// setGateway records whether the rows are requests, unless an option says so.
//
// A logged request gets the attributes that forward-auth gives it, normalised in the same way.
// request_query is read from the URL. request_headers are read from columns such as
// request.headers.X-Api-Key (Caddy), request_X-Api-Key (Traefik) or http_x_api_key (nginx). A
// REDACTED header is missing, and so is - in a text or JSON log.
func (r *Reader) setGateway(detected bool) {
	r.gateway = detected
	if r.opts.Gateway != nil {
		r.gateway = *r.opts.Gateway
	}
}

// guessGateway is setGateway for the formats that also hold other calls.
func (r *Reader) guessGateway(detected bool) {
	r.setGateway(detected)
	if detected && r.opts.Gateway == nil {
		r.warn("reading the rows as requests to a gateway; change this with --gateway=false")
	}
}

// splitTarget splits the target of a request, which may be a whole URL.
func splitTarget(target string) (host, path, query string) {
	path, query, _ = strings.Cut(target, "?")
	if scheme, rest, ok := strings.Cut(path, "://"); ok && !strings.Contains(scheme, "/") {
		host, path, _ = strings.Cut(rest, "/")
		path = "/" + path
	}
	return host, path, query
}

// findQuery returns the index of the column that has the query, or -1 if there is none or it is not wanted.
func (r *Reader) findQuery(names []string) int {
	if !r.opts.Query || !r.gateway {
		return -1
	}
	for _, want := range slices.Concat(queryNames, targetNames) {
		if i := named(names, want); i >= 0 {
			r.queryName = names[i]
			return i
		}
	}
	return -1
}

// setQuery takes the query of the current row from the text of its column.
func (r *Reader) setQuery(text string) {
	if !slices.Contains(queryNames, normalise(r.queryName)) {
		_, _, text = splitTarget(text)
	}
	r.query = fieldText(text)
}

// requestKey returns what forward-auth counts the text of the key column by.
func (r *Reader) requestKey(text string) string {
	switch {
	case absent(text):
	case r.keyIsAddress:
		if addr := policy.HostAddr(text); addr.IsValid() {
			return string(policy.AppendAddr(nil, addr))
		}
	case isColumnOf("host", r.keyName):
		return policy.NormalHost(text)
	case isColumnOf("method", r.keyName):
		return strings.ToUpper(text)
	case isColumnOf("path", r.keyName):
		_, target, _ := splitTarget(text)
		if path, err := policy.NormalPath(target); err == nil {
			return path
		}
	}
	return text
}
