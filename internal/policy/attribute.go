package policy

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"unicode"

	"github.com/nyaruka/phonenumbers"
	"golang.org/x/text/unicode/norm"
)

// Attr is an attribute as the caller sent it. An empty value counts as absent.
type Attr struct{ Name, Value []byte }

// ParseAttr splits name=value. It reports false if there is no "=".
func ParseAttr(arg []byte) (a Attr, ok bool) {
	i := bytes.IndexByte(arg, '=')
	if i < 0 {
		return a, false
	}
	return Attr{arg[:i], arg[i+1:]}, true
}

// CheckAttrs validates the number and sizes of a call's attributes.
func CheckAttrs(attrs []Attr) error {
	if len(attrs) > MaxAttributes {
		return fmt.Errorf("a call has at most %d attributes, not %d", MaxAttributes, len(attrs))
	}
	for _, a := range attrs {
		if len(a.Name) == 0 || len(a.Name) > MaxName {
			return fmt.Errorf("an attribute's name must have 1 to %d bytes, not %d", MaxName, len(a.Name))
		}
		if bytes.IndexByte(a.Name, '=') >= 0 {
			return fmt.Errorf("the name of attribute %q contains =", a.Name)
		}
		if len(a.Value) > MaxValue {
			return fmt.Errorf("attribute %q has %d bytes; the limit is %d", a.Name, len(a.Value), MaxValue)
		}
	}
	return nil
}

type kind uint8

const (
	textKind kind = iota
	lowerKind
	ipKind
	phoneKind
	emailKind
	pathKind
	secretKind
	lowerPathKind
)

var kindNames = []string{"text", "lower", "ip", "phone", "email", "path", "secret", "path:lower"}

func (k kind) isPath() bool { return k == pathKind || k == lowerPathKind }

// IsPath reports whether a result of [Policy.TypeOf] is a type of path.
func IsPath(typeName string) bool { return strings.HasPrefix(typeName, "path") }

// attribute is an attribute that a policy knows.
type attribute struct {
	name   string
	kind   kind
	region string // of a phone number without a country code
	bits   int    // by which an IPv6 address is counted, if not defaultBits
}

// Prefix lengths of IPv6.
const (
	defaultBits = 64
	netBits     = 48
)

// value is a normalised attribute.
type value struct {
	text  []byte     // empty: absent
	addr  netip.Addr // of an ip: the whole address, which matchers use
	given bool
	err   error // why the value that was given is treated as absent

	// Of a value from a printed key:
	short  bool // text is the shortened form that a key holds
	subnet bool // only the subnet of addr is known
	rough  bool // conditions cannot be decided on it
}

const secretPrefix = "sha256:"

// normalise returns the canonical form of a non-empty value. It may append to buf.
func (a *attribute) normalise(buf *[]byte, raw []byte) (value, error) {
	v, err := a.canonical(buf, raw)
	if err != nil {
		return v, fmt.Errorf("%.64q is not %w", raw, err)
	}
	return v, nil
}

// canonical is normalise with an error that only says what the value should be.
func (a *attribute) canonical(buf *[]byte, raw []byte) (v value, err error) {
	var text string
	from := len(*buf)
	switch a.kind {
	case textKind:
		return value{text: raw}, nil
	case lowerKind:
		text = fold(strings.TrimSpace(string(raw)))
	case ipKind:
		if v.addr, err = parseAddr(string(raw)); err == nil {
			*buf = a.appendAddr(*buf, v.addr)
		}
	case phoneKind:
		text, err = normalPhone(string(raw), a.region)
	case emailKind:
		text, err = normalEmail(string(raw))
	case pathKind:
		text, err = NormalPath(string(raw))
	case lowerPathKind:
		text, err = NormalLowerPath(string(raw))
	case secretKind:
		sum := sha256.Sum256(raw)
		*buf = hex.AppendEncode(append(*buf, secretPrefix...), sum[:])
	}
	if err != nil {
		return v, err
	}
	*buf = append(*buf, text...)
	v.text = (*buf)[from:]
	return v, nil
}

// fold lowers the case. Going through upper case also unites forms such as final sigma, and NFC
// unites the ways to encode an accent.
func fold(s string) string {
	return norm.NFC.String(strings.ToLower(strings.ToUpper(norm.NFC.String(s))))
}

// parseAddr reads an address, and drops the port that it may have.
func parseAddr(s string) (netip.Addr, error) {
	addr, err := netip.ParseAddr(s)
	if err != nil {
		if strings.HasSuffix(s, "]") {
			s += ":0"
		}
		var withPort netip.AddrPort
		withPort, err = netip.ParseAddrPort(s)
		addr = withPort.Addr()
	}
	if err != nil {
		return addr, errors.New("an IP address, such as 192.0.2.1 or 2001:db8::1")
	}
	return addr.WithZone("").Unmap(), nil
}

// AppendAddr appends what an address is counted by: itself, or its /64 for IPv6.
func AppendAddr(dst []byte, addr netip.Addr) []byte { return new(attribute).appendAddr(dst, addr) }

func (a *attribute) prefixBits() int { return cmp.Or(a.bits, defaultBits) }

func (a *attribute) appendAddr(dst []byte, addr netip.Addr) []byte {
	if addr.Is4() {
		return addr.AppendTo(dst)
	}
	return netip.PrefixFrom(addr, a.prefixBits()).Masked().AppendTo(dst)
}

// appendNet appends the /24 or /48 of an address.
func appendNet(dst []byte, addr netip.Addr) []byte {
	bits := netBits
	if addr.Is4() {
		bits = 24
	}
	return netip.PrefixFrom(addr, bits).Masked().AppendTo(dst)
}

// normalPhone accepts any number of a possible length, because the table of assigned
// ranges is out of date soon after a release.
func normalPhone(s, region string) (string, error) {
	if len(s) <= 64 {
		n, err := phonenumbers.Parse(strings.Map(asciiDigit, s), region)
		if err == nil && phonenumbers.IsPossibleNumberWithReason(n) == phonenumbers.IS_POSSIBLE {
			return phonenumbers.Format(n, phonenumbers.E164), nil
		}
	}
	if region == "" {
		return "", errors.New("a phone number with + and a country code")
	}
	return "", errors.New("a phone number of region " + region + ", or one with + and a country code")
}

// asciiDigit maps a decimal digit of any script to 0-9. Unicode has them in runs from zero.
func asciiDigit(r rune) rune {
	if !unicode.IsDigit(r) {
		return r
	}
	zero := r
	for unicode.IsDigit(zero - 1) {
		zero--
	}
	return '0' + (r-zero)%10
}

func normalEmail(s string) (string, error) {
	local, domain, _ := strings.Cut(fold(strings.TrimSpace(s)), "@")
	domain = strings.TrimRight(domain, ".")
	// Quotes, comments and display names would be further spellings of one mailbox.
	special := strings.ContainsFunc(local+domain, func(r rune) bool {
		return !unicode.IsPrint(r) || strings.ContainsRune(` @"()<>,;:\`, r)
	})
	if i := strings.IndexByte(local, '+'); i > 0 {
		local = local[:i]
	}
	if domain == "gmail.com" || domain == "googlemail.com" {
		local, domain = strings.ReplaceAll(local, ".", ""), "gmail.com"
	}
	if local == "" || domain == "" || special {
		return "", errors.New("an email address of the form name@domain")
	}
	return local + "@" + domain, nil
}
