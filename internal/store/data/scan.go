package data

import (
	"strconv"

	"limitd/internal/base/glob"
)

// MaxMatchWork bounds the bytes of names times the bytes of the pattern, divided by 256, that
// one command may match on the leader.
const MaxMatchWork = 1 << 21

// ScanOptions are the options of SCAN and SSCAN.
type ScanOptions struct {
	Pattern, Type []byte // nil: any
	Count         int64
	Counted       bool // COUNT was given
}

// Matches reports whether a name matches the pattern.
func (o *ScanOptions) Matches(name []byte) bool {
	return o.Pattern == nil || glob.Match(o.Pattern, name)
}

// ParseCursor reads a cursor, or returns the error reply.
func ParseCursor(arg []byte) (cursor uint64, problem string) {
	cursor, err := strconv.ParseUint(string(arg), 10, 64)
	if err != nil {
		return 0, "ERR invalid cursor"
	}
	return cursor, ""
}

// ParseScan reads the arguments after the cursor, or returns the error reply.
func ParseScan(args [][]byte) (o ScanOptions, problem string) {
	for o.Count = 10; len(args) > 0; args = args[2:] {
		switch {
		case len(args) == 1:
			return o, errSyntax
		case Is(args[0], "match"):
			o.Pattern = append([]byte{}, args[1]...)
		case Is(args[0], "type"):
			o.Type = append([]byte{}, args[1]...)
		case Is(args[0], "count"):
			n, ok := ParseInt(args[1])
			if !ok {
				return o, errInteger
			}
			if n < 1 {
				return o, errSyntax
			}
			o.Count, o.Counted = n, true
		default:
			return o, errSyntax
		}
	}
	return o, ""
}
