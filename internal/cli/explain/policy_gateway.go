package explain

import (
	"fmt"
	"slices"
	"strings"

	"limitd/internal/cli/calltrace"
	"limitd/internal/policy"
)

// attributes returns those of a row: as forward-auth derives them from a request, or else as written.
func (r *PolicyReplay) attributes(row calltrace.Call, gateway bool) ([]policy.Attr, error) {
	values := map[string]string{}
	for _, a := range r.fixed {
		values[string(a.Name)] = string(a.Value)
	}
	for i, value := range row.Fields[:len(row.Fields)-1] {
		values[r.fields[i].Name] = value
	}
	var attrs []policy.Attr
	if gateway {
		var err error
		attrs, err = r.requestAttributes(values, row.Query)
		if err != nil {
			return nil, err
		}
	}
	for _, name := range r.attributeNames {
		if value := values[name]; value != "" {
			attrs = append(attrs, policy.Attr{Name: []byte(name), Value: []byte(value)})
		}
	}
	return attrs, nil
}

// requestAttributes takes the parts of a request out of values, and returns their attributes.
func (r *PolicyReplay) requestAttributes(values map[string]string, query string) ([]policy.Attr, error) {
	take := func(name string) string {
		defer delete(values, name)
		return values[name]
	}
	headers := map[string][]string{}
	for name, header := range r.policy.RequestHeaders {
		if text := take(name); text != "" {
			headers[header] = strings.Split(text, calltrace.HeaderSeparator)
		}
	}
	address := take("ip")
	path, _, _ := strings.Cut(take("path"), "?")
	request := policy.HTTPRequest{
		Method: take("method"), Host: take("host"), URI: path + "?" + query, Client: policy.HostAddr(address),
		Header: func(name string) []string { return headers[name] },
	}
	if address != "" && !request.Client.IsValid() {
		return nil, fmt.Errorf("the client's address %.64q is not an IP address", address)
	}
	attrs, err := r.policy.AppendRequest(nil, request)
	// A path that was not logged is not "/", and a parameter that has a column is read from there.
	return slices.DeleteFunc(attrs, func(a policy.Attr) bool {
		return string(a.Name) == "path" && path == "" || values[string(a.Name)] != ""
	}), err
}
