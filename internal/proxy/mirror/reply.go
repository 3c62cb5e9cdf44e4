package mirror

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"limitd/internal/proxy/mirror/board"
)

const maxReply = 64 << 20

var errReply = errors.New("a reply is invalid, or has more than 64 MiB")

// reply is a store's reply to one command.
type reply struct {
	raw []byte
	summary
}

// summary is what is compared of a reply.
type summary struct {
	err   string // its first error, also within an array
	count int    // of its numbers
	found int    // values other than those for an absent key: null, 0 and the TTL -2
	board.Sums
}

func (r *reply) failed() bool { return r.raw[0] == '-' || r.raw[0] == '!' }

func (r *reply) isNull() bool { return r.raw[0] == '_' || bytes.HasPrefix(r.raw[1:], []byte("-1\r")) }

func (s *summary) hasError(prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(s.err, prefix) })
}

// refusals begin the errors of a script that has not run, or of which nobody knows. Any other error may follow its writes.
var refusals = words("NOSCRIPT,NOAUTH,NOPERM,WRONGPASS,OOM,BUSY,LOADING,READONLY,MASTERDOWN,MISCONF,NOREPLICAS,TRYAGAIN,CLUSTERDOWN," +
	"INDOUBT,ERR Function not found,ERR unknown command,ERR script exceeded,ERR this feature,ERR scripting is,ERR max number")

// ran reports whether the store has run a command.
func (r *reply) ran(c *command) bool {
	if !r.failed() {
		return true
	}
	return c.runsScript() && !r.hasError(refusals...)
}

// readReply reads one value of RESP2 or RESP3.
func readReply(in *bufio.Reader) (*reply, error) {
	r := &reply{}
	for values := 1; values > 0; values-- {
		line, err := r.readLine(in)
		if err != nil {
			return nil, err
		}
		kind, text := line[0], line[1:]
		if strings.IndexByte("$=!*~%", kind) < 0 {
			r.note(kind, text)
			continue
		}
		n, err := strconv.Atoi(string(text))
		switch {
		case err != nil || n > maxReply-len(r.raw):
			return nil, errReply
		case n < 0:
		case kind == '%':
			values += 2 * n
		case kind == '*' || kind == '~':
			values += n
		default:
			start := len(r.raw)
			r.raw = append(r.raw, make([]byte, n+2)...)
			if _, err := io.ReadFull(in, r.raw[start:]); err != nil {
				return nil, err
			}
			r.note(kind, r.raw[start:start+n])
		}
	}
	return r, nil
}

// readLine appends a line to the reply, and returns it without CRLF.
func (r *reply) readLine(in *bufio.Reader) ([]byte, error) {
	for start := len(r.raw); len(r.raw) < maxReply; {
		part, err := in.ReadSlice('\n')
		r.raw = append(r.raw, part...)
		switch {
		case err == bufio.ErrBufferFull:
		case err != nil:
			return nil, err
		case len(r.raw)-start < 3:
			return nil, errReply
		default:
			return r.raw[start : len(r.raw)-2], nil
		}
	}
	return nil, errReply
}

// note adds one value to the summary. Scripts return fractions as strings, so those count as numbers too.
func (s *summary) note(kind byte, text []byte) {
	if kind != '_' && string(text) != "0" && string(text) != "-2" {
		s.found++
	}
	switch {
	case kind == '-' || kind == '!':
		if s.err == "" {
			// Both stores quote the arguments of an unknown command, which may be private.
			text, _, _ = bytes.Cut(text, []byte(", with args"))
			s.err = printable(text, 200)
		}
	case kind != '+' && s.count < board.MaxNumbers && len(text) < 32:
		n, err := strconv.ParseFloat(string(text), 64)
		if err == nil && math.Abs(n) < 1e30 {
			s.Numbers[s.count] = n
			s.count++
		}
	}
}
