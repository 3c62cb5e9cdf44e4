package client

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"

	"limitd/internal/auth"
	"limitd/internal/base/certs"
)

const (
	maxAddresses = 64
	defaultPort  = "6380"
)

// endpoint is one parsed address.
type endpoint struct {
	host, user, password string
	name                 string // that has resolved to host; the certificate must have it
	db                   int
	tls                  bool
	ownName              bool // see Client
}

// parseAddresses reads a comma-separated list. Its errors quote nothing, because any
// part of a malformed URL may be a password.
func parseAddresses(list string) ([]endpoint, error) {
	items := strings.Split(list, ",")
	if len(items) > maxAddresses {
		return nil, fmt.Errorf("more than %d addresses", maxAddresses)
	}
	all := make([]endpoint, len(items))
	for i, item := range items {
		if !all[i].parse(strings.TrimSpace(item)) {
			return nil, errors.New("invalid address: expected HOST, HOST:PORT or a redis:// or rediss:// URL without a query; percent-encode special characters in a password")
		}
	}
	return all, nil
}

func (e *endpoint) parse(text string) bool {
	if !strings.ContainsAny(text, "/@=") {
		e.host = withPort(text) // dialing reports what is wrong with it
		return text != ""
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "redis" && u.Scheme != "rediss" || u.Hostname() == "" || strings.ContainsAny(text, "?#") {
		return false
	}
	e.host, e.tls = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPort)), u.Scheme == "rediss"
	if password, ok := u.User.Password(); ok {
		e.user, e.password = u.User.Username(), password
	} else {
		e.password = u.User.Username() // as in redis-cli
	}
	e.db, err = strconv.Atoi(cmp.Or(strings.TrimPrefix(u.Path, "/"), "0"))
	return err == nil && e.db >= 0
}

// withPort adds the default port to a bare name or IP address. A number is a port without a host.
func withPort(text string) string {
	host := strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")
	_, notIP := netip.ParseAddr(host)
	isName := !strings.Contains(host, ":") && strings.Trim(host, "0123456789") != ""
	if notIP == nil || isName {
		return net.JoinHostPort(host, defaultPort)
	}
	return text
}

// Hosts returns the host:port of each address in a list, without credentials.
func Hosts(list string) (hosts []string, err error) {
	if list == "" {
		return []string{""}, nil
	}
	all, err := parseAddresses(list)
	for _, e := range all {
		hosts = append(hosts, e.host)
	}
	return hosts, err
}

// Target is the address of a node, or a name for several.
type Target struct {
	Host string      // host:port
	TLS  *tls.Config // nil: plaintext
}

// Targets returns the addresses for a program that does not log in itself. It refuses a URL with
// credentials or a database, which would have no effect.
func (c Client) Targets() (targets []Target, err error) {
	all, err := parseAddresses(cmp.Or(c.Addr, os.Getenv(EnvAddr)))
	if err != nil {
		return nil, err
	}
	config, secure, err := c.TLSConfig()
	if err != nil {
		return nil, err
	}
	for _, e := range all {
		if e.user != "" || e.password != "" || e.db != 0 {
			return nil, fmt.Errorf("the address of %s has a login or a database: give those to the application's client instead", e.host)
		}
		target := Target{Host: e.host}
		if e.tls || secure {
			target.TLS = config
		}
		targets = append(targets, target)
	}
	return targets, nil
}

var userInfo = regexp.MustCompile(`://.*@`)

// Redact hides the credentials of URLs in a text.
func Redact(text string) string { return userInfo.ReplaceAllString(text, "://***@") }

// At returns a client for other nodes, separated by commas, with the credentials and scheme of c's first address.
func (c Client) At(host string) Client {
	c.host = host
	c.name = ""
	c.preferred = nil
	return c
}

// endpoints resolves the addresses. Credentials come from c, the URL or the environment,
// in that order.
func (c Client) endpoints() ([]endpoint, error) {
	all, err := parseAddresses(cmp.Or(c.Addr, os.Getenv(EnvAddr), defaultAddrs))
	if err != nil {
		return nil, err
	}
	if c.host != "" {
		first := all[0]
		first.name = c.name
		all = nil
		for host := range strings.SplitSeq(c.host, ",") {
			first.host = host
			all = append(all, first)
		}
	}
	given, err := passwordOrFile(c.Password, c.PasswordFile)
	for i := 0; i < len(all) && err == nil; i++ {
		e := &all[i]
		e.ownName = c.OwnName
		e.user = cmp.Or(c.User, e.user, os.Getenv(EnvUser))
		e.password, err = passwordOrFile(cmp.Or(given, e.password, os.Getenv(EnvPassword)), os.Getenv(EnvPasswordFile))
	}
	return all, err
}

func passwordOrFile(password, file string) (string, error) {
	if password != "" || file == "" {
		return password, nil
	}
	list, err := auth.ReadPasswords(file)
	if err != nil {
		return "", fmt.Errorf("password file %s: %w", file, err)
	}
	return list[0], nil
}

// TLSConfig returns the TLS settings, and whether any of them asks for TLS.
func (c Client) TLSConfig() (config *tls.Config, on bool, err error) {
	ca, cert, key := cmp.Or(c.CACert, os.Getenv("LIMITD_CACERT")), cmp.Or(c.Cert, os.Getenv("LIMITD_CERT")), cmp.Or(c.Key, os.Getenv("LIMITD_KEY"))
	config = &tls.Config{ServerName: cmp.Or(c.SNI, os.Getenv("LIMITD_SNI"))}
	if on, err = strconv.ParseBool(cmp.Or(os.Getenv("LIMITD_TLS"), "false")); err != nil {
		return nil, false, errors.New("LIMITD_TLS: expected true or false")
	}
	if ca != "" {
		if config.RootCAs, err = certs.LoadPool(ca); err != nil {
			return nil, false, err
		}
	}
	if (cert == "") != (key == "") {
		return nil, false, errors.New("--cert and --key must be given together")
	}
	if cert != "" {
		pair, err := certs.LoadPair(cert, key)
		if err != nil {
			return nil, false, err
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, on || c.TLS || ca+cert+config.ServerName != "", nil
}
