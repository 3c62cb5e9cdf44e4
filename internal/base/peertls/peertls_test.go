package peertls

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/hex"
	"slices"
	"strings"
	"testing"
	"time"

	"limitd/internal/testutil/testcert"
)

const secret = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"

// The expected seed was computed with Python's hmac module.
func TestDerivationIsStable(t *testing.T) {
	key, err := authorityKey(secret)
	if err != nil || hex.EncodeToString(key.Seed()) != "02a102a8a6abeac6f6f4d2ea37a42f25adb5fd6f8811b8b14d350e98a01255b9" {
		t.Fatalf("key %x, %v", key, err)
	}
}

func TestSecretFiles(t *testing.T) {
	for _, text := range []string{secret, "\ufeff" + secret + "\r\n", "# 2026\r\r  " + secret + "\t\n\n"} {
		if got, err := parseSecrets(text); err != nil || !slices.Equal(got, []string{secret}) {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"\n# none\n":                           "no secret",
		secret[:31]:                            "32 to 1024",
		strings.Repeat(secret, 17):             "32 to 1024",
		secret + "\nhunter2":                   "line 2",
		secret + " # old":                      "without spaces",
		"\xff\xfe9\x00":                        "UTF-16",
		strings.Repeat("0", 64):                "not random",
		strings.Repeat("changeme", 8):          "not random",
		strings.Repeat("0123456789abcdef", 4):  "not random",
		"abcdefghijklmnopqrstuvwxyz0123456789": "not random",
		strings.Repeat(secret+"\n", 5):         "more than 4",
	} {
		if _, err := parseSecrets(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret[:8]) {
			t.Errorf("%.40q: %v, want %s", text, err, want)
		}
	}
	for range 1000 {
		if _, err := parseSecrets(NewSecret()); err != nil {
			t.Fatal(err)
		}
	}
}

func FuzzSecrets(f *testing.F) {
	f.Add("# comment\r\n" + secret)
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := parseSecrets(text); err == nil {
			if again, err := parseSecrets(strings.Join(got, "\n")); err != nil || !slices.Equal(got, again) {
				t.Fatalf("%q became %q, %v", got, again, err)
			}
		}
	})
}

func TestOwnCertificate(t *testing.T) {
	dir, soon := t.TempDir(), time.Now().Add(time.Hour)
	ca := testcert.NewCA(dir, "ca")
	load := func(c *testcert.Cert) (*Credentials, error) {
		return Load(Options{CA: ca.CertFile, Cert: c.CertFile, Key: c.KeyFile, Host: "a.test"})
	}
	for want, cert := range map[string]*testcert.Cert{
		"expired":           ca.Issue("old", time.Now().Add(-time.Hour), "a.test"),
		"not a.test":        ca.Issue("b", soon, "b.test"),
		"unknown authority": testcert.NewCA(dir, "other").Issue("foreign", soon, "a.test"),
	} {
		if _, err := load(cert); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	c, err := load(ca.Issue("outlives-ca", soon.AddDate(1, 0, 0), "a.test"))
	if err != nil || !c.Expiry().Equal(ca.Leaf.NotAfter) {
		t.Fatalf("expiry %v, %v; want the CA's", c.Expiry(), err)
	}
	good := ca.Issue("a", soon, "a.test")
	if c, err = load(good); err != nil || !c.Expiry().Equal(good.Leaf.NotAfter) {
		t.Fatalf("expiry %v, %v", c.Expiry(), err)
	}
	both := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}
	for _, usage := range [][]x509.ExtKeyUsage{both, both[:1], both[1:]} {
		good.Leaf.ExtKeyUsage = usage
		der, err := x509.CreateCertificate(rand.Reader, good.Leaf, ca.Leaf, good.Leaf.PublicKey, ca.PrivateKey)
		if err != nil {
			t.Fatal(err)
		}
		chain, _ := x509.ParseCertificates(der)
		if err := c.Verify(chain, ""); (err == nil) != (len(usage) == 2) {
			t.Errorf("usages %v: %v", usage, err)
		}
	}
}
