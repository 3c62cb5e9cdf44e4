package httpapi

import (
	"errors"
	"net/http"
	"net/netip"
	"strings"

	"limitd/internal/policy"
)

// appendForwarded appends the attributes of a proxied request.
//
// Forward-auth answers these requests with 400:
//
//   - If the policy uses path: any #, a whole URL, or a path with .., a backslash, a final %0A, a
//     bad escape or whatever its type refuses.
//   - A path or mapped value of more than 4,096 bytes.
//   - A mapped value that is repeated, or that is missing and whose rule does not set missing.
//   - A mapped parameter that applications read in different ways: one with another spelling, such
//     as API_KEY or api_key[], a bad escape, a ; next to it, or a # in the query.
func (s *Server) appendForwarded(dst []policy.Attr, asked original, h http.Header, p *policy.Policy) ([]policy.Attr, error) {
	addr := policy.HostAddr(s.proxies().Client(strings.Join(h["X-Forwarded-For"], ",")))
	if !addr.IsValid() {
		return nil, errors.New("the proxy must send the client's IP address in X-Forwarded-For")
	}
	dst, err := p.AppendRequest(dst, policy.HTTPRequest{Method: asked.method, Host: asked.host, URI: asked.uri, Client: addr, Header: h.Values})
	if err != nil {
		return nil, err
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
		dst = policy.AppendForBans(dst, "host", policy.NormalHost(asked.host))
	}
	if p.TypeOf("method") == "" {
		dst = policy.AppendForBans(dst, "method", strings.ToUpper(asked.method))
	}
	if !policy.IsPath(p.TypeOf("path")) || !p.Enforces("path") {
		if path, err := policy.NormalPath(policy.RoutedTarget(asked.uri)); err == nil {
			dst = policy.AppendForBans(dst, "path", policy.EscapePath(path))
		}
	}
	return dst
}

func (s *Server) proxies() policy.Proxies { return s.cfg.TrustedProxies }
