package call

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/auth"
	"limitd/internal/policy"
	"limitd/internal/request"
)

// The first byte of a request and of a reply between nodes; see FORMAT.md.
const (
	frameV1 = 1
	frameV2 = 2 // calls have a length, so that an unknown one can be skipped
	frameV3 = 3 // a request names its sender, and a reply has a receipt
	frameV4 = 4 // only for requests: the header of a numbered batch, and then a request of version 3
)

// Flags of a call. In version 1 the first three share a byte with the op.
const (
	frameTagged      = 0x80 // its tag follows
	frameID          = 0x40 // its ID follows
	frameTraced      = 0x20 // its origin is asked for
	frameCountRefund = 0x01 // the refunded units are asked for
	frameForce       = 0x02
	frameOptions     = 0x04 // owner, IDTTL and hold follow the arguments
	frameAsync       = 0x08 // from version 3

	frameFlagsV1 = frameTagged | frameID | frameTraced
	frameFlagsV2 = frameFlagsV1 | frameCountRefund | frameForce | frameOptions | frameAsync
)

// Bounds on a request from another node.
const (
	maxFrameCalls = 1 << 16
	maxFrameKeys  = 1 << 17
	oldFrameKeys  = 1 << 16 // below fsm.VersionBulk
)

// FrameVersion is the newest frame that all members read at a feature level.
func FrameVersion(level uint8) uint8 {
	switch {
	case level > fsm.VersionTxn:
		return frameV3
	case level == fsm.VersionTxn:
		return frameV2
	}
	return frameV1
}

var errFrame = errors.New("damaged frame")

// AppendRequest appends the calls as a request.
func AppendRequest(dst []byte, version uint8, calls []Call) []byte {
	dst = append(dst, version)
	if version >= frameV3 {
		var who sender
		who.find(calls)
		dst = who.append(dst)
	}
	return appendCalls(dst, version, calls)
}

func appendCalls(dst []byte, version uint8, calls []Call) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(calls)))
	for i := range calls {
		c, start := &calls[i], len(dst)
		flags := frameTagged*oneIf(c.Tag != 0) | frameID*oneIf(len(c.ID) > 0) | frameTraced*oneIf(c.Traced)
		if version == frameV1 {
			dst = append(dst, byte(c.Op)|flags, c.NS)
		} else {
			hasOptions := NamesHold(c) || (c.Body != nil && c.Body.IDTTL != 0)
			flags |= frameCountRefund*oneIf(c.CountRefund) | frameForce*oneIf(c.Force) | frameOptions*oneIf(hasOptions)
			flags |= frameAsync * oneIf(c.Async && version >= frameV3)
			dst = append(dst, 0, byte(c.Op), flags, c.NS)
		}
		if c.Tag != 0 {
			dst = binary.AppendUvarint(dst, c.Tag)
		}
		if len(c.ID) > 0 {
			dst = appendBytes(dst, c.ID)
			if version > frameV1 {
				dst = binary.AppendUvarint(dst, uint64(c.Owner))
			}
		}
		dst = operations[c.Op].args.append(appendBytes(dst, c.Key), c)
		if flags&frameOptions != 0 {
			dst = appendBytes(appendVarints(dst, int64(c.Owner), c.Body.IDTTL, c.Body.Hold.TTL), c.Body.Hold.Name)
		}
		switch size := len(dst) - start - 1; {
		case version == frameV1:
		case size < 0x80:
			dst[start] = byte(size)
		default:
			dst = slices.Replace(dst, start, start+1, binary.AppendUvarint(nil, uint64(size))...)
		}
	}
	return dst
}

// ReadRequest appends the calls of a request to dst. Their keys alias b. A call that this
// node does not understand is marked [Meta.Undecodable] and does not affect the others.
func ReadRequest(dst []Call, b []byte, limits *Limits) ([]Call, error) {
	r := frameReader{b: b, limits: limits}
	r.version = r.byte()
	if r.version < frameV1 || r.version > frameV3 {
		return nil, fmt.Errorf("request of version %d, this node reads up to %d", r.version, frameV3)
	}
	if r.version >= frameV3 {
		r.readSender()
	}
	dst = r.calls(dst)
	if r.bad || len(r.b) > 0 {
		return nil, errFrame
	}
	return dst, nil
}

func (r *frameReader) calls(dst []Call) []Call {
	for n := r.count(maxFrameCalls); n > 0 && !r.bad; n-- {
		dst = append(dst, Call{Owner: r.owner})
		c := &dst[len(dst)-1]
		r.unknown = false
		if r.version == frameV1 {
			if !r.call(c) {
				// Its length is unknown. The sender forwards the unanswered rest again.
				r.b = nil
				r.unknown = true
				n = 1
			}
		} else if body := r.bytes(len(r.b)); !r.bad {
			rest := r.b
			r.b = body
			known := r.call(c)
			r.unknown = !known || r.unknown || r.bad || len(r.b) > 0
			r.b = rest
			r.bad = false // a damaged call does not damage the frame
		}
		if r.unknown {
			*c = Call{Op: Type, meta: Meta{Undecodable: true}}
		}
	}
	return dst
}

// call reads one call and reports whether its operation is known.
func (r *frameReader) call(c *Call) bool {
	op, flags := r.byte(), byte(0)
	if r.version == frameV1 {
		op, flags = op&^frameFlagsV1, op&frameFlagsV1
	} else {
		flags = r.byte()
	}
	c.Op, c.NS = Op(op), r.byte()
	if !c.Op.Known() || flags&^frameFlagsV2 != 0 {
		return false
	}
	if r.version == frameV1 && operations[op].since >= fsm.VersionTxn {
		return false
	}
	c.Traced = flags&frameTraced != 0
	c.Force = flags&frameForce != 0
	c.CountRefund = flags&frameCountRefund != 0
	c.Async = flags&frameAsync != 0
	if flags&frameTagged != 0 {
		c.Tag = r.uvarint()
	}
	if flags&frameID != 0 {
		c.ID = r.bytes(MaxID)
		if len(c.ID) == 0 || !c.Decides() {
			r.fail()
		}
		if r.version > frameV1 {
			c.Owner = Owner(r.uvarint())
		}
	}
	c.Key = r.key()
	operations[op].args.read(r, c)
	if flags&frameOptions != 0 {
		b := c.body()
		c.Owner = Owner(r.varint())
		b.IDTTL = r.varint()
		b.Hold.TTL = r.varint()
		b.Hold.Name = r.key()
	}
	r.unknown = r.unknown || c.NS >= Namespaces
	if !r.unknown && c.Limit.Algorithm != algo.Throttle { // takeArgs has validated CL.THROTTLE
		r.unknown = c.CheckOptions(policy.MaxDuration) != nil
	}
	return true
}

// Receipt names a round whose answers have left before its entry was committed.
type Receipt = request.Receipt

// Position says where the effects of answered calls are.
type Position struct {
	Index   uint64  // of the newest committed entry that holds some
	Receipt Receipt // for those that are not committed yet
}

// AppendReply appends the answers of calls, and where their effects are.
func AppendReply(dst []byte, version uint8, at Position, calls []Call) []byte {
	if dst == nil {
		dst = make([]byte, 0, 32+12*len(calls))
	}
	dst = binary.AppendUvarint(append(dst, version), at.Index)
	if version >= frameV3 {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, at.Receipt.Run), at.Receipt.Round)
	}
	return appendAnswers(binary.AppendUvarint(dst, uint64(len(calls))), version, calls)
}

func appendAnswers(dst []byte, version uint8, calls []Call) []byte {
	for i := range calls {
		c := &calls[i]
		dst = append(dst, byte(c.Status.in(version)))
		if c.Status != OK {
			if version > frameV1 {
				dst = appendString(dst, c.Detail)
			}
			continue
		}
		dst = operations[c.Op].answer.append(dst, c)
		if c.Traced {
			dst = appendOrigin(dst, c)
		}
	}
	return dst
}

// in returns the closest status that a frame version has. Its error prefix is the same.
func (s Status) in(version uint8) Status {
	switch {
	case version > frameV1 || s <= Upgrading:
		return s
	case s == KeyFull || s == TooLarge:
		return LogFull
	}
	return Upgrading
}

// ReadReply reads the answers into the first calls and returns how many were
// answered, and where their effects are.
func ReadReply(calls []Call, b []byte) (n int, at Position, err error) {
	r := frameReader{b: b}
	r.version = r.byte()
	if r.version < frameV1 || r.version > frameV3 {
		return 0, at, fmt.Errorf("reply of version %d, this node reads up to %d", r.version, frameV3)
	}
	at.Index = r.uvarint()
	if r.version >= frameV3 {
		at.Receipt = Receipt{Run: r.uvarint(), Round: r.uvarint()}
	}
	n = r.count(len(calls))
	r.answers(calls[:n])
	if r.bad || len(r.b) > 0 {
		return 0, Position{}, errFrame
	}
	return n, at, nil
}

func (r *frameReader) answers(calls []Call) {
	for i := 0; i < len(calls) && !r.bad; i++ {
		c := &calls[i]
		c.Status = Status(r.byte())
		if c.Status >= Statuses {
			r.fail()
		}
		c.Detail = ""
		if c.Status != OK {
			if r.version > frameV1 {
				c.Detail = string(r.bytes(len(r.b)))
			}
			continue
		}
		operations[c.Op].answer.read(r, c)
		if c.Traced {
			r.origin(c)
		}
	}
}

// The primitives that frames are made of.

func appendVerdict(dst []byte, v *algo.Verdict) []byte {
	dst = append(dst, oneIf(v.Allowed))
	dst = binary.AppendVarint(dst, v.Limit)
	dst = binary.AppendVarint(dst, v.Remaining)
	dst = binary.AppendVarint(dst, v.RetryAfter)
	return binary.AppendVarint(dst, v.ResetAfter)
}

func appendVarints(dst []byte, all ...int64) []byte {
	for _, n := range all {
		dst = binary.AppendVarint(dst, n)
	}
	return dst
}

func oneIf(b bool) byte {
	if b {
		return 1
	}
	return 0
}

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

// frameReader reads a frame. After the first fault, bad is set and every read returns zero.
type frameReader struct {
	b       []byte
	bad     bool
	version uint8
	unknown bool    // the present call is well-formed, but this node does not understand it
	nested  bool    // the present call is inside an Exec
	limits  *Limits // of a request
	sender
}

// limit reads an expression, which is checked as if a client had sent it.
func (r *frameReader) limit() algo.Limit {
	text := r.key()
	if r.bad {
		return algo.Limit{}
	}
	l, err := r.limits.Parse(text)
	r.unknown = r.unknown || err != nil
	return l
}

func (r *frameReader) verdict(v *algo.Verdict) {
	v.Allowed = r.byte() == 1
	v.Limit, v.Remaining = r.varint(), r.varint()
	v.RetryAfter, v.ResetAfter = r.varint(), r.varint()
}

func (r *frameReader) byte() byte {
	if len(r.b) == 0 {
		r.bad = true
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

func (r *frameReader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.bad, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *frameReader) varint() int64 {
	v := r.uvarint()
	return int64(v>>1) ^ -int64(v&1)
}

func (r *frameReader) fail() { r.bad, r.b = true, nil }

// count reads a number of items that take at least a byte each.
func (r *frameReader) count(most int) int {
	n := r.uvarint()
	if n > uint64(min(most, len(r.b))) {
		r.fail()
		return 0
	}
	return int(n)
}

// bytes reads a length-prefixed field of up to most bytes.
func (r *frameReader) bytes(most int) []byte {
	n := r.count(most)
	v := r.b[:n:n]
	r.b = r.b[n:]
	return v
}

// key reads a key that a record may have.
func (r *frameReader) key() []byte { return r.bytes(fsm.MaxKey) }

// sender is who sent the calls of a forwarded request. They all come from one connection.
type sender struct {
	owner Owner
	user  *auth.User // set if the user is restricted and settles a hold
	actor string     // the user's name, if a call administers
}

func (who *sender) find(calls []Call) {
	for i := range calls {
		switch c := &calls[i]; c.Op {
		case Exec:
			who.find(SubCalls(c))
		case Settle:
			who.user = cmp.Or(who.user, c.Body.User)
		case Command:
			who.actor = cmp.Or(who.actor, c.Body.Actor)
		}
		who.owner = calls[0].Owner
	}
}

func (who sender) append(dst []byte) []byte {
	dst = appendString(binary.AppendUvarint(dst, uint64(who.owner)), who.actor)
	if who.user == nil || !who.user.Scoped() {
		return append(dst, 0)
	}
	return appendPatterns(appendPatterns(append(dst, 1), who.user.Keys), who.user.Policies)
}

func (r *frameReader) readSender() {
	r.owner, r.actor = Owner(r.uvarint()), string(r.bytes(auth.MaxName))
	if r.byte() == 1 {
		r.user = &auth.User{Keys: r.patterns(), Policies: r.patterns()}
	}
}

func appendPatterns(dst []byte, patterns []string) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(patterns)))
	for _, pattern := range patterns {
		dst = appendString(dst, pattern)
	}
	return dst
}

// patterns never returns nil, which would mean no restriction.
func (r *frameReader) patterns() []string {
	patterns := []string{}
	for _, pattern := range r.list(fsm.MaxState) {
		patterns = append(patterns, string(pattern))
	}
	return patterns
}
