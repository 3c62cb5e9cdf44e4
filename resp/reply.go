package resp

import (
	"errors"
	"fmt"
	"strings"

	"limitd/internal/syntax"

	"github.com/tidwall/redcon"
)

// proto is the protocol version of a connection: 2 or 3. The types that differ
// are its methods; the others are redcon's Append functions.
type proto uint8

func header(dst []byte, t byte, n int) []byte {
	start := len(dst)
	dst = redcon.AppendArray(dst, n)
	dst[start] = t
	return dst
}

// mapOf begins a map of n pairs: in RESP2 a flat array.
func (p proto) mapOf(dst []byte, n int) []byte {
	if p == 3 {
		return header(dst, '%', n)
	}
	return redcon.AppendArray(dst, 2*n)
}

// set begins a set of n elements: in RESP2 an array.
func (p proto) set(dst []byte, n int) []byte {
	if p == 3 {
		return header(dst, '~', n)
	}
	return redcon.AppendArray(dst, n)
}

// null is the absence of a string.
func (p proto) null(dst []byte) []byte {
	if p == 3 {
		return append(dst, "_\r\n"...)
	}
	return redcon.AppendNull(dst)
}

// text is a text meant for people: in RESP2 a bulk string.
func (p proto) text(dst []byte, s string) []byte {
	if p == 3 {
		dst = header(dst, '=', len(s)+4)
		dst = append(dst, "txt:"...)
		dst = append(dst, s...)
		return append(dst, "\r\n"...)
	}
	return redcon.AppendBulkString(dst, s)
}

// appendPair renders a name and its value.
func appendPair(dst []byte, name, value string) []byte {
	return redcon.AppendBulkString(redcon.AppendBulkString(dst, name), value)
}

func appendIntPair(dst []byte, name string, value int64) []byte {
	return redcon.AppendInt(redcon.AppendBulkString(dst, name), value)
}

// ceilMS turns ns into ms, rounded up.
func ceilMS(ns int64) int64 {
	ms := ns / 1e6
	if ns%1e6 > 0 {
		ms++
	}
	return ms
}

// Errors of Redis, by its words.

func errArity(name string) string {
	return fmt.Sprintf("ERR wrong number of arguments for '%s' command", name)
}

func errSubcommand(name string, sub []byte) string {
	return fmt.Sprintf("ERR unknown subcommand '%s'. Try %s HELP.", syntax.Quoted(sub), strings.ToUpper(name))
}

// errUnknown repeats the name and the first arguments, as Redis does, the blank
// at the end included.
func errUnknown(args [][]byte) string {
	var b strings.Builder
	for _, a := range args[1:] {
		if b.Len() >= syntax.MaxQuoted {
			break
		}
		a = a[:min(len(a), syntax.MaxQuoted-b.Len())]
		fmt.Fprintf(&b, "'%s' ", syntax.Quoted(a))
	}
	return fmt.Sprintf("ERR unknown command '%s', with args beginning with: %s", syntax.Quoted(args[0]), b.String())
}

const (
	errSyntax  = "ERR syntax error"
	errInteger = "ERR value is not an integer or out of range"
)

// errSyntaxOf is errSyntax for commands that return an error.
var errSyntaxOf = errors.New(errSyntax[len("ERR "):])

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}

func noElements(_ *client, dst []byte, _ [][]byte) []byte { return redcon.AppendArray(dst, 0) }

func zero(_ *client, dst []byte, _ [][]byte) []byte { return redcon.AppendInt(dst, 0) }

func done(_ *client, dst []byte, _ [][]byte) []byte { return redcon.AppendOK(dst) }

func (p proto) nullArray(dst []byte) []byte {
	if p == 3 {
		return p.null(dst)
	}
	return append(dst, "*-1\r\n"...)
}
