package certs

import (
	"crypto/tls"
	"crypto/x509"
)

// AlsoAccept returns a client's config that accepts a certificate for name, as well as one for its ServerName.
// It returns a config that is nil, or has no ServerName, as it is.
func AlsoAccept(config *tls.Config, name string) *tls.Config {
	if config == nil || config.ServerName == "" || name == "" {
		return config
	}
	either := config.Clone()
	either.InsecureSkipVerify = true // the library's check knows only one name, so VerifyConnection replaces it
	either.VerifyConnection = func(state tls.ConnectionState) error {
		leaf := state.PeerCertificates[0]
		options := x509.VerifyOptions{DNSName: config.ServerName, Roots: config.RootCAs, Intermediates: x509.NewCertPool()}
		for _, cert := range state.PeerCertificates[1:] {
			options.Intermediates.AddCert(cert)
		}
		if leaf.VerifyHostname(name) == nil {
			options.DNSName = name
		}
		_, err := leaf.Verify(options)
		return err
	}
	return either
}
