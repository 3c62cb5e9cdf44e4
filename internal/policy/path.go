package policy

import (
	"errors"
	"net/url"
	"path"
	"regexp"
	"strings"
)

var (
	urlScheme   = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9+.-]*:`)
	urlOrigin   = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9+.-]*://[^/?#]*`)
	userAndHost = regexp.MustCompile(`^//[^@/?#]+@[^/?#]*`)
)

// RoutedTarget reads a request target as Express does. In one that has a # or is a whole URL,
// a backslash is a slash, and a host is left out.
func RoutedTarget(target string) string {
	if strings.HasPrefix(target, "/") && !strings.Contains(target, "#") {
		return target
	}
	target = strings.ReplaceAll(target, `\`, "/")
	if strings.HasPrefix(target, "/") {
		return userAndHost.ReplaceAllString(target, "")
	}
	return urlOrigin.ReplaceAllString(target, "")
}

// NormalLowerPath normalises a path:lower. It refuses segments that would vanish or remove others,
// such as ".", "%2F" and "..". Routers take those for parameters, so the path would leave its route's rule.
func NormalLowerPath(target string) (string, error) {
	if strings.Contains(target, "#") || urlScheme.MatchString(target) { // routers disagree on these
		return "", errors.New("an unambiguous URL path: it has a # or a scheme")
	}
	if decoded, _ := url.PathUnescape(withoutQuery(target)); endsInNewline(decoded) {
		return "", errors.New("an unambiguous URL path: it ends in a newline")
	}
	for segment := range strings.SplitSeq(withoutQuery(target), "/") {
		decoded, _ := url.PathUnescape(segment) // NormalPath refuses a bad escape
		if hasParentSegment(decoded) || decoded != "" && path.Clean("/"+decoded) == "/" {
			return "", errors.New("an unambiguous URL path: it has a segment such as ., .. or %2F")
		}
	}
	normal, err := NormalPath(target)
	return fold(normal), err
}

// endsInNewline finds the decoded paths that a router such as Starlette's matches without their last
// byte, because the $ of its regular expressions allows a final newline.
func endsInNewline(decoded string) bool { return strings.HasSuffix(decoded, "\n") }

// hasParentSegment reports whether some application would find ".." in a decoded path.
func hasParentSegment(decoded string) bool {
	for segment := range strings.FieldsFuncSeq(decoded, func(r rune) bool { return strings.ContainsRune(`/\;#`, r) }) {
		if segment == ".." {
			return true
		}
	}
	return false
}

// EscapePath returns a path that NormalPath turns into a given normal one.
func EscapePath(normal string) string { return pathEscaper.Replace(normal) }

var pathEscaper = strings.NewReplacer("%", "%25", "?", "%3F", "#", "%23")

// NormalPath drops the query, decodes escapes once, resolves dot segments and removes
// repeated and trailing slashes.
func NormalPath(s string) (string, error) {
	s, err := url.PathUnescape(withoutQuery(s))
	if err != nil {
		return "", errors.New("a URL path: % must be followed by two hexadecimal digits")
	}
	return path.Clean("/" + s), nil
}

func withoutQuery(target string) string {
	if i := strings.IndexAny(target, "?#"); i >= 0 {
		return target[:i]
	}
	return target
}
