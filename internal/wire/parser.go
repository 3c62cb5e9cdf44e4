// Package wire parses RESP requests within fixed bounds, and reads and writes integers.
//
// redcon encodes the replies, but its parser has no size limits, and in v1.6.4 one unauthenticated
// request can crash it or make it spin. Tests compare this parser with redcon's on valid input.
package wire

import (
	"bytes"
	"errors"
	"fmt"

	"limitd/internal/policy"
)

// maxLine bounds an inline command, in bytes, as Redis does.
const maxLine = 64 << 10

// maxDigits is above the length of any number that a length line may hold. It
// bounds what is read again when such a line arrives in pieces.
const maxDigits = 20

// ProtocolError ends a connection. Its text goes to the client behind "-ERR ".
type ProtocolError string

func (e ProtocolError) Error() string { return "Protocol error: " + string(e) }

// What a client that has not said who it is may send, as in Redis.
const (
	strictArgs     = 10
	StrictArgBytes = 16384
)

// ErrHTTP means that the peer speaks HTTP.
var ErrHTTP = errors.New("not a Redis client: HTTP")

// ErrIncomplete says that more bytes are needed.
var ErrIncomplete = errors.New("incomplete")

// Bounds of what a parser accepts.
type Bounds struct{ Args, ArgBytes, RequestBytes int }

// span is an argument: where it begins in the command, and its length.
type span struct{ off, len int32 }

// Parser frames commands: arrays of bulk strings, or inline commands. It keeps
// its place in a command that is not whole yet, so that the work is linear in
// the input however the input is cut. It holds no bytes itself.
type Parser struct {
	Bounds
	at    int    // bytes of the command that are done with
	left  int    // arguments to come; 0: the command has not begun
	bulk  int    // length of the argument being read; -1: its length line is next
	spans []span // arguments so far

	document bool // the command has a policy document, which the configured bounds do not limit
	wrapper  bool // it wraps other commands, to each of which the bounds apply later

	Strict bool // the client has not said who it is: less is accepted
}

// Begin makes the parser ready for a new command.
func (p *Parser) Begin() {
	p.at, p.left, p.bulk = 0, 0, -1
	p.document, p.wrapper = false, false
	p.spans = p.spans[:0]
}

// Idle reports whether no part of a command has been read.
func (p *Parser) Idle() bool { return p.at == 0 }

// CopyFrom continues where another parser is, without sharing memory with it.
func (p *Parser) CopyFrom(other *Parser) {
	spans := append(p.spans[:0], other.spans...)
	*p = *other
	p.spans = spans
}

// Memory is about what a command takes whose first size bytes have arrived: those, and the lists
// of the arguments that they can hold.
func (p *Parser) Memory(size int) int {
	const shortestArg, argMemory = len("$0\r\n\r\n"), 64
	return size + argMemory*min(len(p.spans)+p.left, size/shortestArg)
}

// Shrink releases the memory of an idle parser.
func (p *Parser) Shrink() { p.spans = nil }

// Next takes one command from the front of b, whose first byte must be the first
// of the command, and which must only have grown if the call before was
// incomplete. It appends the arguments to args, aliasing b, and returns the
// bytes taken. No arguments mean an empty command, to be ignored. Inline
// arguments are unquoted in place.
//
// The error is ErrIncomplete, a ProtocolError, or ErrHTTP for a request line of HTTP.
func (p *Parser) Next(b []byte, args [][]byte) ([][]byte, int, error) {
	if len(b) == 0 {
		return args, 0, ErrIncomplete
	}
	if p.left == 0 {
		if b[0] != '*' {
			return p.inline(b, args)
		}
		n, end, err := p.lengthLine(b, 1, "multibulk length", "mbulk count string")
		if err != nil {
			return args, 0, err
		}
		if p.Strict && n > strictArgs {
			return args, 0, ProtocolError("unauthenticated multibulk length")
		}
		if n > p.Args {
			return args, 0, ProtocolError(fmt.Sprintf("invalid multibulk length: more than resp.max_args = %d", p.Args))
		}
		if n <= 0 {
			return args, end, nil
		}
		p.at, p.left = end, n
	}
	for p.left > 0 {
		if p.bulk < 0 {
			if p.at >= len(b) {
				return args, 0, p.more(b)
			}
			if c := b[p.at]; c != '$' {
				return args, 0, ProtocolError(fmt.Sprintf("expected '$', got '%c'", printable(c)))
			}
			n, end := ShortLine(b, p.at+1)
			var err error
			if end == 0 {
				n, end, err = p.lengthLine(b, p.at+1, "bulk length", "bulk count string")
			}
			switch {
			case err != nil:
				return args, 0, err
			case n < 0:
				return args, 0, ProtocolError("invalid bulk length")
			case p.Strict && n > StrictArgBytes:
				return args, 0, ProtocolError("unauthenticated bulk length")
			case n > 1<<8 && p.atDocument(b):
				if p.document = true; n > MaxDocument {
					return args, 0, ProtocolError(fmt.Sprintf("invalid bulk length: a policy document has at most %d bytes", MaxDocument))
				}
			case n > 1<<8 && p.atWrapped(b):
				p.wrapper = true
				if end+n+2 > p.MaxRequest() {
					return args, 0, p.tooLarge()
				}
			case n > p.ArgBytes:
				return args, 0, ProtocolError(fmt.Sprintf("invalid bulk length: more than resp.max_arg_bytes = %d", p.ArgBytes))
			case end+n+2 > p.MaxRequest():
				return args, 0, p.tooLarge()
			}
			p.at, p.bulk = end, n
		}
		end := p.at + p.bulk
		if end+2 > len(b) {
			return args, 0, p.more(b)
		}
		if b[end] != '\r' || b[end+1] != '\n' {
			return args, 0, ProtocolError("expected CRLF behind a bulk of the announced length")
		}
		p.spans = append(p.spans, span{int32(p.at), int32(p.bulk)})
		p.at, p.bulk = end+2, -1
		p.left--
	}
	n := p.at
	for _, s := range p.spans {
		args = append(args, b[s.off:s.off+s.len:s.off+s.len])
	}
	p.Begin()
	return args, n, nil
}

// MaxDocument bounds the document of RL.POLICY SET.
const MaxDocument = policy.MaxDocument

// wrapperBytes is what a command of limitd proxy may have beyond the largest command or transaction: a
// session with its watched keys.
const wrapperBytes = 5 << 20

func (p *Parser) argIs(b []byte, i int, name string) bool {
	return Is(b[p.spans[i].off:][:p.spans[i].len], name)
}

func (p *Parser) atDocument(b []byte) bool {
	return len(p.spans) == 2 && p.argIs(b, 0, "rl.policy") && p.argIs(b, 1, "set")
}

// atWrapped reports whether the next argument has the commands or the session of a client of limitd proxy.
func (p *Parser) atWrapped(b []byte) bool {
	switch len(p.spans) {
	case 1, 2:
		return p.argIs(b, 0, "rl.resume") || p.argIs(b, 0, "rl.run")
	case 3:
		return p.argIs(b, 0, "rl.link")
	case 5:
		return p.argIs(b, 0, "rl.batch")
	}
	return false
}

// MaxRequest is the most bytes that the present command may have.
func (p *Parser) MaxRequest() int {
	if p.document {
		return MaxDocument + 1<<10
	}
	if p.wrapper {
		return max(p.RequestBytes, MaxDocument) + wrapperBytes
	}
	return p.RequestBytes
}

// ShortLine is lengthLine for what nearly all lines are: one or two digits. end
// is 0 for all others.
func ShortLine(b []byte, i int) (n, end int) {
	if i+4 > len(b) {
		return 0, 0
	}
	l := b[i : i+4]
	tens, ones := l[0]-'0', l[1]-'0'
	switch {
	case tens > 9:
	case l[1] == '\r' && l[2] == '\n':
		return int(tens), i + 3
	case tens > 0 && ones <= 9 && l[2] == '\r' && l[3] == '\n':
		return 10*int(tens) + int(ones), i + 4
	}
	return 0, 0
}

// lengthLine reads a decimal number at b[i:] that ends with CRLF, as Redis
// does: no plus sign, no leading zeros, no blanks. end is the index behind the
// line. A number below zero is returned as -1.
func (p *Parser) lengthLine(b []byte, i int, what, line string) (n, end int, err error) {
	start, neg := i, false
	if i < len(b) && b[i] == '-' {
		neg = true
		i++
	}
	first := i
	for ; i < len(b); i++ {
		c := b[i] - '0'
		if c > 9 {
			break
		}
		if i-start >= maxDigits {
			return 0, 0, ProtocolError("too big " + line)
		}
		if n < 1<<31 { // above any bound; more digits cannot make it smaller
			n = n*10 + int(c)
		}
		if b[first] == '0' && (i > first || neg) {
			return 0, 0, ProtocolError("invalid " + what)
		}
	}
	switch {
	case i >= len(b), b[i] == '\r' && i > first && i+1 == len(b):
		return 0, 0, p.more(b)
	case b[i] != '\r', i == first, b[i+1] != '\n':
		return 0, 0, ProtocolError("invalid " + what)
	case neg:
		n = -1
	}
	return n, i + 2, nil
}

// inline reads a command that is one line of blank separated arguments.
func (p *Parser) inline(b []byte, args [][]byte) ([][]byte, int, error) {
	limit := min(maxLine, p.RequestBytes)
	nl := bytes.IndexByte(b[p.at:], '\n')
	if nl < 0 {
		if p.at = len(b); p.at >= limit {
			return args, 0, ProtocolError("too big inline request")
		}
		return args, 0, ErrIncomplete
	}
	end := p.at + nl
	if end > limit {
		return args, 0, ProtocolError("too big inline request")
	}
	p.Begin()
	if isHTTP(b[:end]) {
		return args, 0, ErrHTTP
	}
	args, err := p.split(b[:end], args)
	return args, end + 1, err
}

// more says that the command needs more bytes, or that it may not have them.
func (p *Parser) more(b []byte) error {
	if len(b) >= p.MaxRequest() {
		return p.tooLarge()
	}
	return ErrIncomplete
}

func (p *Parser) tooLarge() error {
	return ProtocolError(fmt.Sprintf("too big request: more than resp.max_request_bytes = %d", p.RequestBytes))
}

// printable makes c fit for an error line.
func printable(c byte) byte {
	if c < ' ' || c > '~' {
		return ' '
	}
	return c
}
