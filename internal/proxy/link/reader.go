package link

import (
	"bufio"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"limitd/internal/base/shards"
	"limitd/internal/wire"
)

// ErrorReply is an error that a node has sent in place of a reply, with its prefix.
type ErrorReply string

func (e ErrorReply) Error() string { return string(e) }

var (
	// ErrWaiting reports the notice [Waiting]. The reply is still to be read.
	ErrWaiting = errors.New("the batch is waiting")
	// ErrNoRoom says that the caller has refused the memory for a reply.
	ErrNoRoom = errors.New("no room for the reply")

	errInvalid = errors.New("invalid reply; check that this is the client address of a limitd node")
)

// maxField bounds each string of a reply.
const maxField = 1 << 30

// Reader reads a node's replies. After an error other than [ErrorReply] and [ErrWaiting], the
// connection cannot be used any more.
type Reader struct {
	*bufio.Reader
	err    error // the first of the present reply; later fields read as zero
	shards *shards.State
}

// NewReader returns a reader whose buffer holds the reply to most groups.
func NewReader(r io.Reader) *Reader { return &Reader{Reader: bufio.NewReaderSize(r, 4<<10)} }

// line returns the next line, without its type and CRLF.
func (r *Reader) line(kind byte) []byte {
	if r.err != nil {
		return nil
	}
	line, err := r.ReadSlice('\n')
	switch {
	case err != nil:
		r.err = err
	case len(line) < 3:
		r.err = errInvalid
	case line[0] == kind:
		return line[1 : len(line)-2]
	case line[0] == '-':
		r.err = ErrorReply(line[1 : len(line)-2])
	case string(line) == Waiting:
		r.err = ErrWaiting
	default:
		r.err = errInvalid
	}
	return nil
}

// number reads a line with a number from least to most.
func (r *Reader) number(kind byte, least, most int64) int64 {
	n, ok := wire.ParseInt(r.line(kind))
	if r.err == nil && (!ok || n < least || n > most) {
		r.err = errInvalid
	}
	if r.err != nil {
		return 0
	}
	return n
}

// bulk reads a string into the memory of dst, if room allows that many more bytes. A null is nil.
func (r *Reader) bulk(dst []byte, room func(bytes int) bool) []byte {
	n := int(r.number('$', -1, maxField))
	if r.err != nil || n < 0 {
		return nil
	}
	if n+2 > cap(dst) && !room(n+2) {
		r.err = ErrNoRoom
		return nil
	}
	dst = slices.Grow(dst[:0], n+2)[:n+2]
	_, r.err = io.ReadFull(r, dst)
	return dst[:n]
}

// Reply reads the reply to a batch, and reuses the memory of reply's fields. It asks room before it allocates.
func (r *Reader) Reply(reply *Reply, room func(bytes int) bool) error {
	r.err = nil
	r.number('*', 7, 7)
	reply.Outcome = Outcome(r.number(':', 0, int64(outcomes)-1))
	reply.Taken = int(r.number(':', 0, maxField))
	reply.Login = r.bulk(nil, room)
	reply.Session = r.bulk(reply.Session, room)
	reply.KeepsQueue = r.number(':', 0, 1) == 1
	reply.Queue = r.bulk(reply.Queue, room)
	reply.Replies = r.bulk(reply.Replies, room)
	return r.err
}

// Status reads the reply to RL.LINK or RL.PROBE.
func (r *Reader) Status() (s Status, killed []SessionID, err error) {
	r.err = nil
	fields := r.number('*', 3, linkedFields+gaugeFields)
	s.Role = Role(r.number(':', 0, int64(Leader)))
	s.Term = uint64(r.number(':', 0, 1<<62))
	s.Numbered = r.number(':', 0, 1) == 1
	if reply, ok := r.err.(ErrorReply); ok && strings.HasPrefix(string(reply), "ERR unknown command") {
		return Status{Older: true}, nil, nil
	}
	if fields == 3 {
		return s, nil, r.err
	}
	room := func(bytes int) bool { return bytes <= 16*MaxKilled }
	s.History.Generation = uint64(r.number(':', 0, 1<<62))
	for _, text := range [...]*string{&s.History.Cluster, &s.Source, &s.Node, &s.Process, &s.Switches} {
		*text = string(r.bulk(nil, room))
	}
	if newMap := r.bulk(nil, room); r.err == nil && len(newMap) > 0 {
		r.shards, r.err = shards.Decode(newMap)
	}
	s.Shards = r.shards
	for ids := (Fields{Rest: r.bulk(nil, room)}); len(ids.Rest) > 0; {
		killed = append(killed, SessionID(ids.Number(1<<64-1)))
	}
	if fields > linkedFields {
		s.Extended = true
		s.Outage = time.Duration(r.number(':', 0, 1<<42)) * time.Millisecond
		s.Proxies = int(r.number(':', 0, 1<<30))
	}
	return s, killed, r.err
}

// OK reads the reply to a login or to RL.RESUME.
func (r *Reader) OK() error {
	r.err = nil
	r.line('+')
	return r.err
}
