package envoyconf

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"
)

// object is what an import needs of a Kubernetes object.
type object struct {
	Kind       string
	Metadata   struct{ Name string }
	Data       map[string]string
	BinaryData map[string]string `yaml:"binaryData"`
	Items      []object          // of a List
}

var domainKey = regexp.MustCompile(`\b(domain|descriptors)["']?\s*:`)

// isManifest reports whether the first document is a Kubernetes object.
func isManifest(text []byte) bool {
	for in := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var o *struct{ Kind string }
		if err := in.Decode(&o); err != nil || o != nil {
			return err == nil && o.Kind != ""
		}
	}
}

// readManifest returns the domains in the ConfigMaps of a manifest. Other objects, and
// entries that mention neither a domain nor descriptors, belong to other programs.
func readManifest(text []byte) ([]Domain, error) {
	var domains []Domain
	for in := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var o *object
		err := in.Decode(&o)
		switch {
		case err == io.EOF && domains == nil:
			return nil, errors.New("the manifest has no ConfigMap with a domain")
		case err == io.EOF:
			return domains, nil
		case err != nil:
			return nil, reword(err, text)
		case o == nil:
			continue
		case o.Kind == "":
			return nil, errors.New("a document of the manifest has no kind; put plain configuration into a file of its own")
		}
		for _, item := range append(o.Items, *o) {
			found, err := item.domains()
			if err != nil {
				return nil, fmt.Errorf("ConfigMap %.64q: %w", item.Metadata.Name, err)
			}
			domains = append(domains, found...)
		}
	}
}

func (o *object) domains() (all []Domain, err error) {
	if o.Kind != "ConfigMap" {
		return nil, nil
	}
	if len(o.BinaryData) > 0 {
		return nil, errors.New("binaryData is not read; move its entries to data")
	}
	for _, name := range slices.Sorted(maps.Keys(o.Data)) {
		if !domainKey.MatchString(o.Data[name]) {
			continue
		}
		domains, err := readDomains([]byte(o.Data[name]))
		if err != nil {
			return nil, fmt.Errorf("entry %.64q: %w", name, err)
		}
		all = append(all, domains...)
	}
	return all, nil
}
