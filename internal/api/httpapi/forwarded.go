package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"limitd/internal/policy"
)

// appendForwarded appends the attributes of a proxied request. It normalises those that the
// policy has left as text.
func (s *Server) appendForwarded(dst []policy.Attr, asked original, h http.Header, p *policy.Policy) ([]policy.Attr, error) {
	add := func(name, value string) {
		if p.Enforces(name) || p.TypeOf(name) != "" && len(value) <= policy.MaxValue {
			dst = append(dst, policy.Attr{Name: []byte(name), Value: []byte(value)})
		}
	}
	add("method", strings.ToUpper(asked.method))
	add("host", normalHost(asked.host))
	addr := s.clientAddr(h)
	switch {
	case !addr.IsValid():
		return nil, errors.New("the proxy must send the client's IP address in X-Forwarded-For")
	case p.TypeOf("ip") == "ip":
		add("ip", addr.String())
	default:
		add("ip", string(policy.AppendAddr(nil, addr)))
	}
	if kind := p.TypeOf("path"); kind != "" {
		path, err := forwardedPath(asked.uri)
		if err == nil && kind != "path" {
			path, err = policy.NormalPath(path)
		}
		if err != nil && p.Enforces("path") {
			return nil, err
		}
		add("path", path)
	}
	for name, header := range p.RequestHeaders {
		// The application might read another copy than limitd does.
		if len(h.Values(header)) > 1 && p.Enforces(name) {
			return nil, fmt.Errorf("header %s is given twice", header)
		}
		value := h.Get(header)
		if words := strings.Fields(value); len(words) > 1 && strings.EqualFold(header, "Authorization") {
			value = words[1] // the scheme has many spellings
		}
		add(name, value)
	}
	for name, parameter := range p.RequestQuery {
		value, err := queryValue(asked.uri, parameter)
		if err != nil && p.Enforces(name) {
			return nil, err
		}
		add(name, value)
	}
	return appendBannable(dst, asked, addr, p), nil
}

// appendBannable appends what a ban under all policies can match although this policy ignores it,
// or reads it in another way.
func appendBannable(dst []policy.Attr, asked original, addr netip.Addr, p *policy.Policy) []policy.Attr {
	if p.TypeOf("ip") != "ip" {
		dst = policy.AppendForBans(dst, "ip", addr.String())
	}
	if p.TypeOf("host") == "" {
		dst = policy.AppendForBans(dst, "host", normalHost(asked.host))
	}
	if p.TypeOf("method") == "" {
		dst = policy.AppendForBans(dst, "method", strings.ToUpper(asked.method))
	}
	if p.TypeOf("path") != "path" || !p.Enforces("path") {
		if path, err := policy.NormalPath(asked.uri); err == nil {
			dst = policy.AppendForBans(dst, "path", policy.EscapePath(path))
		}
	}
	return dst
}

// forwardedPath returns the path of a request target, still encoded. It refuses "..",
// because applications disagree on whether /api/../assets is under /api or /assets.
func forwardedPath(uri string) (string, error) {
	path, _, _ := strings.Cut(uri, "?")
	decoded, err := url.PathUnescape(path)
	if err != nil || path != "" && path != "*" && path[0] != '/' {
		return "", errors.New("the request's path is malformed")
	}
	for segment := range strings.FieldsFuncSeq(decoded, func(r rune) bool { return strings.ContainsRune(`/\;#`, r) }) {
		if segment == ".." {
			return "", errors.New("the request's path contains a .. segment")
		}
	}
	return "/" + strings.TrimPrefix(path, "/"), nil
}

// clientAddr returns the last entry of X-Forwarded-For that is not a trusted proxy. The
// entries before it are whatever the client sent.
func (s *Server) clientAddr(h http.Header) netip.Addr {
	for rest := strings.TrimLeft(strings.Join(h["X-Forwarded-For"], ","), ", "); ; {
		i := strings.LastIndexByte(rest, ',')
		if addr := parseAddr(strings.TrimSpace(rest[i+1:])); i < 0 || !s.trusts(addr) {
			return addr
		}
		rest = rest[:i]
	}
}

func (s *Server) trusts(addr netip.Addr) bool {
	return slices.ContainsFunc(s.cfg.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(addr) })
}
