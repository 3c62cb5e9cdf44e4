package envoyconf

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"limitd/algo"
)

// Limits of an import.
const (
	MaxFile  = 2 << 20 // bytes
	maxDepth = 32
)

// Domain is one YAML document of envoyproxy/ratelimit.
type Domain struct {
	Name        string // Envoy Gateway writes one; it has no effect
	Domain      string
	Descriptors []descriptor
}

type descriptor struct {
	Key, Value     string
	RateLimit      *rateLimit `yaml:"rate_limit"`
	Descriptors    []descriptor
	ShadowMode     bool `yaml:"shadow_mode"`
	QuotaMode      bool `yaml:"quota_mode"`
	DetailedMetric bool `yaml:"detailed_metric"`
	ValueToMetric  bool `yaml:"value_to_metric"`
	ShareThreshold bool `yaml:"share_threshold"`
	Metadata       map[string]any
}

type rateLimit struct {
	RequestsPerUnit count `yaml:"requests_per_unit"`
	UnitMultiplier  count `yaml:"unit_multiplier"`
	Unit, Name      string
	Unlimited       bool
	Replaces        []struct{ Name string }
}

// count refuses fractions, which the YAML library would round.
type count uint32

func (c *count) UnmarshalYAML(n *yaml.Node) error {
	if n.ShortTag() != "!!int" || n.Decode((*uint32)(c)) != nil {
		return fmt.Errorf("line %d: %.32q is not an unquoted whole number from 0 to 4294967295", n.Line, n.Value)
	}
	return nil
}

var (
	unknownField = regexp.MustCompile(`field (.*) not found in type .*`)
	wrongType    = regexp.MustCompile(`cannot unmarshal !!(.*) into .*`)
	indentingTab = regexp.MustCompile(`(?m)^[ -]*\t`)
)

// reword puts the YAML library's errors in terms of the file.
func reword(err error, text []byte) error {
	if e, ok := errors.AsType[*yaml.TypeError](err); ok {
		message := unknownField.ReplaceAllString(e.Errors[0], `unknown key "$1"`)
		return fmt.Errorf("%.200s", wrongType.ReplaceAllString(message, "unexpected $1"))
	}
	tab := indentingTab.FindIndex(text)
	if tab != nil {
		return fmt.Errorf("line %d is indented with a tab, and YAML allows only spaces (%w)", 1+bytes.Count(text[:tab[0]], []byte("\n")), err)
	}
	return err
}

// Read decodes the documents of a file, which may be a Kubernetes manifest.
func Read(text []byte) ([]Domain, error) {
	if len(text) > MaxFile {
		return nil, fmt.Errorf("the file is larger than %d bytes", MaxFile)
	}
	if isManifest(text) {
		return readManifest(text)
	}
	return readDomains(text)
}

func readDomains(text []byte) (domains []Domain, err error) {
	in := yaml.NewDecoder(bytes.NewReader(text))
	in.KnownFields(true)
	for {
		var d *Domain
		err := in.Decode(&d)
		switch {
		case err == io.EOF && domains != nil:
			return domains, nil
		case err != nil && err != io.EOF:
			return nil, reword(err, text)
		case err == io.EOF || d != nil && d.Domain == "":
			return nil, errors.New("the key domain is missing")
		case d != nil:
			domains = append(domains, *d)
		}
	}
}

func (d *descriptor) wildcard() bool { return strings.Contains(d.Value, "*") }
func (d *descriptor) exact() bool    { return d.Value != "" && !d.wildcard() }

// limit validates the descriptor and returns its limit, which is empty if it has none.
func (d *descriptor) limit() (string, error) {
	r := d.RateLimit
	switch {
	case d.Key == "":
		return "", errors.New("key is missing")
	case d.ShareThreshold && !d.wildcard():
		return "", errors.New("share_threshold needs a value with *")
	case r != nil && r.Unlimited && UnitSeconds[strings.ToUpper(r.Unit)] != 0:
		return "", errors.New("unlimited cannot have a unit")
	case r == nil || r.Unlimited:
		return "", nil
	}
	text, err := Limit(uint32(r.RequestsPerUnit), r.Unit, uint32(r.UnitMultiplier))
	if err != nil {
		return "", err
	}
	l, err := algo.Parse(text)
	if err != nil {
		return "", err
	}
	return l.String(), nil
}
