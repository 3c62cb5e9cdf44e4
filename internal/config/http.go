package config

import (
	"fmt"
	"net/netip"

	"limitd/internal/api/rateheader"
)

// HTTP configures the HTTP API and forward-auth.
type HTTP struct {
	Headers        []string `toml:"headers"` // dialects of the rate limit headers
	TrustedProxies []string `toml:"trusted_proxies"`
	AllowedHosts   []string `toml:"allowed_hosts"`
	MaxClients     int      `toml:"max_clients"`
	MaxUpstashBody Size     `toml:"max_upstash_body"`
}

const maxHTTPList = 1024

// Dialects returns the header formats of a validated configuration.
func (h HTTP) Dialects() rateheader.Dialects {
	d, _ := rateheader.Parse(h.Headers)
	return d
}

// Proxies returns the ranges of the trusted proxies.
func (h HTTP) Proxies() (ranges []netip.Prefix, err error) {
	for _, text := range h.TrustedProxies {
		p, err := netip.ParsePrefix(text)
		if addr, notAddr := netip.ParseAddr(text); notAddr == nil {
			p, err = addr.Unmap().Prefix(addr.Unmap().BitLen())
		}
		switch {
		case err != nil || p.Addr().Is4In6():
			return nil, fmt.Errorf("%.64q is not an IP address or CIDR range: write it like 10.0.0.0/8", text)
		case p.Bits() == 0:
			return nil, fmt.Errorf("%s would let every client choose its address: list only your proxies", text)
		}
		ranges = append(ranges, p)
	}
	return ranges, nil
}

func (c *Config) validateHTTP(es *KeyErrors) {
	h := c.HTTP
	if _, err := rateheader.Parse(h.Headers); err != nil {
		es.add("http.headers", "%v", err)
	}
	if _, err := h.Proxies(); err != nil {
		es.add("http.trusted_proxies", "%v", err)
	}
	for _, name := range h.AllowedHosts {
		if !hostName.MatchString(name) {
			es.add("http.allowed_hosts", "%.64q is not a host name: leave out the scheme and port", name)
		}
	}
	within(es, "http.trusted_proxies", len(h.TrustedProxies), 0, maxHTTPList)
	within(es, "http.allowed_hosts", len(h.AllowedHosts), 0, maxHTTPList)
	within(es, "http.max_clients", h.MaxClients, 2, 1<<20)
	sizeWithin(es, "http.max_upstash_body", h.MaxUpstashBody, 1<<10, 128<<20)
}
