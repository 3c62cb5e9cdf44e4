// Package testcert issues certificates for tests and benchmarks. It panics on errors.
package testcert

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"time"
)

// Cert is a certificate and its key, in memory and as NAME.crt and NAME.key.
type Cert struct {
	tls.Certificate
	CertFile, KeyFile string
}

// NewCA creates a certificate authority in dir.
func NewCA(dir, name string) *Cert {
	return create(dir, name, nil, &x509.Certificate{
		NotAfter: time.Now().Add(48 * time.Hour), IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	})
}

// Issue creates or replaces a certificate for servers and clients in the CA's directory.
func (c *Cert) Issue(name string, notAfter time.Time, hosts ...string) *Cert {
	t := &x509.Certificate{NotAfter: notAfter}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, host)
		}
	}
	return create(filepath.Dir(c.CertFile), name, c, t)
}

// Trust returns a client configuration that trusts this CA.
func (c *Cert) Trust() *tls.Config {
	pool := x509.NewCertPool()
	pool.AddCert(c.Leaf)
	return &tls.Config{RootCAs: pool}
}

func create(dir, name string, ca *Cert, t *x509.Certificate) *Cert {
	t.Subject, t.NotBefore = pkix.Name{CommonName: name}, time.Now().Add(-48*time.Hour)
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	parent, signer := t, any(key)
	if ca != nil {
		parent, signer = ca.Leaf, ca.PrivateKey
	}
	write := func(suffix, kind string, der []byte) string {
		file := filepath.Join(dir, name+suffix)
		return must(file, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
	}
	certFile := write(".crt", "CERTIFICATE", must(x509.CreateCertificate(rand.Reader, t, parent, key.Public(), signer)))
	keyFile := write(".key", "PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(key)))
	return &Cert{must(tls.LoadX509KeyPair(certFile, keyFile)), certFile, keyFile}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
