package policy

import (
	"fmt"
	"net/url"
	"strings"
)

// queryValue returns the decoded value of a parameter of a request target, or "". It also
// returns an error if an application might read another value: a client could otherwise show
// limitd a new one with each request.
func queryValue(uri, name string) (value string, err error) {
	_, query, _ := strings.Cut(uri, "?")
	found, wanted := false, looseName(name)
	for pair := range strings.SplitSeq(query, "&") {
		for part := range strings.SplitSeq(pair, ";") { // which some applications take for &
			rawName, rawValue, _ := strings.Cut(part, "=")
			given, _ := url.QueryUnescape(rawName)
			if looseName(given) != wanted {
				continue
			}
			if found {
				return value, fmt.Errorf("query parameter %s is given twice", name)
			}
			found = true
			value, err = url.QueryUnescape(rawValue)
			if err != nil || given != name || part != pair || strings.Contains(query, "#") {
				err = fmt.Errorf("query parameter %s is ambiguous: spell its name exactly, and escape %%, ; and #", name)
			}
		}
	}
	return value, err
}

var phpName = strings.NewReplacer(".", "_", " ", "_", "[", "_")

// looseName unites the spellings that ASP.NET, PHP or Rails take for one parameter.
func looseName(name string) string {
	name, _, _ = strings.Cut(name, "\x00")
	if strings.Contains(name, "]") {
		name, _, _ = strings.Cut(strings.TrimLeft(name, "[]"), "]")
		name, _, _ = strings.Cut(name, "[")
	}
	return phpName.Replace(strings.ToUpper(strings.TrimLeft(name, " ")))
}
