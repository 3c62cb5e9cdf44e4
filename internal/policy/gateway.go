package policy

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// HTTPRequest is an end user's request, as a proxy describes it to forward-auth or in its log.
type HTTPRequest struct {
	Method, Host, URI string
	Client            netip.Addr                 // invalid: unknown
	Header            func(name string) []string // the values of a header
}

// AppendRequest appends the attributes of a request. It normalises those that the policy has
// left as text.
func (p *Policy) AppendRequest(dst []Attr, q HTTPRequest) ([]Attr, error) {
	add := func(name, value string) {
		if p.Enforces(name) || p.TypeOf(name) != "" && len(value) <= MaxValue {
			dst = append(dst, Attr{Name: []byte(name), Value: []byte(value)})
		}
	}
	add("method", strings.ToUpper(q.Method))
	add("host", NormalHost(q.Host))
	switch {
	case !q.Client.IsValid():
	case p.TypeOf("ip") == "ip":
		add("ip", q.Client.String())
	default:
		add("ip", string(AppendAddr(nil, q.Client)))
	}
	if kind := p.TypeOf("path"); kind != "" {
		path, err := requestPath(q.URI)
		if err == nil && !IsPath(kind) {
			path, err = NormalPath(path)
		}
		if err != nil && p.Enforces("path") {
			return nil, err
		}
		add("path", path)
	}
	for name, header := range p.RequestHeaders {
		values, value := q.Header(header), ""
		// The application might read another copy than limitd does.
		if len(values) > 1 && p.Enforces(name) {
			return nil, fmt.Errorf("header %s is given twice", header)
		}
		if len(values) > 0 {
			value = values[0]
		}
		if words := strings.Fields(value); len(words) > 1 && strings.EqualFold(header, "Authorization") {
			value = words[1] // the scheme has many spellings
		}
		add(name, value)
	}
	for name, parameter := range p.RequestQuery {
		value, err := queryValue(q.URI, parameter)
		if err != nil && p.Enforces(name) {
			return nil, err
		}
		add(name, value)
	}
	return dst, nil
}

// requestPath returns the path of a request target, still encoded. It refuses "..", backslashes and #,
// because applications disagree on whether /api/../assets is under /api or /assets, and /api\a or //u@h/api# under /api.
func requestPath(uri string) (string, error) {
	path, _, _ := strings.Cut(uri, "?")
	decoded, err := url.PathUnescape(path)
	if err != nil || path != "" && path != "*" && path[0] != '/' {
		return "", errors.New("the request's path is malformed")
	}
	if endsInNewline(decoded) {
		return "", errors.New("the request's path ends in a newline")
	}
	if hasParentSegment(decoded) {
		return "", errors.New("the request's path contains a .. segment")
	}
	if strings.Contains(path, `\`) || strings.Contains(uri, "#") {
		return "", errors.New("the request's target contains a backslash or #; encode them as %5C and %23")
	}
	return "/" + strings.TrimPrefix(path, "/"), nil
}

// NormalHost is a host in lower case, without port, brackets or a final dot.
func NormalHost(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimRight(strings.Trim(host, "[]"), "."))
}

// HostAddr reads an IP address with an optional port. The result is invalid if it is neither.
func HostAddr(text string) netip.Addr {
	withPort, err := netip.ParseAddrPort(text)
	addr := withPort.Addr()
	if err != nil {
		addr, _ = netip.ParseAddr(strings.Trim(text, "[]"))
	}
	return addr.WithZone("").Unmap()
}

// Proxies are the addresses that are trusted to say whom they forward for.
type Proxies []netip.Prefix

// Contains reports whether addr is a trusted proxy.
func (ps Proxies) Contains(addr netip.Addr) bool {
	return slices.ContainsFunc(ps, func(p netip.Prefix) bool { return p.Contains(addr) })
}

// Client returns the last entry of an X-Forwarded-For list that is not a trusted proxy. The
// entries before it are whatever the client sent.
func (ps Proxies) Client(list string) string {
	for rest := strings.TrimLeft(list, ", "); ; {
		i := strings.LastIndexByte(rest, ',')
		entry := strings.TrimSpace(rest[i+1:])
		if i < 0 || !ps.Contains(HostAddr(entry)) {
			return entry
		}
		rest = rest[:i]
	}
}
