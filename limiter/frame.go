package limiter

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"limitd/algo"
	"limitd/fsm"
	"limitd/internal/policy"
)

// The first byte of a request and of a reply between nodes; see FORMAT.md.
const (
	frameV1 = 1
	frameV2 = 2 // calls have a length, so that an unknown one can be skipped
	frameV3 = 3 // a request names its sender
)

// Flags of a call. In version 1 the first three share a byte with the op.
const (
	frameTagged      = 0x80 // its tag follows
	frameID          = 0x40 // its ID follows
	frameTraced      = 0x20 // its origin is asked for
	frameCountRefund = 0x01 // the refunded units are asked for
	frameForce       = 0x02
	frameOptions     = 0x04 // owner, IDTTL and hold follow the arguments

	frameFlagsV1 = frameTagged | frameID | frameTraced
	frameFlagsV2 = frameFlagsV1 | frameCountRefund | frameForce | frameOptions
)

// Bounds of a request that a node takes from another, whatever it says.
const (
	maxFrameCalls = 1 << 16
	maxFrameKeys  = 1 << 16
)

var errFrame = errors.New("damaged frame")

// appendRequest appends the calls as a request.
func appendRequest(dst []byte, version uint8, calls []Call) []byte {
	dst = append(dst, version)
	if version >= frameV3 {
		dst = senderOf(calls).append(dst)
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
			flags |= frameCountRefund*oneIf(c.CountRefund) | frameForce*oneIf(c.Force) | frameOptions*oneIf(c.namesHold() || c.Body != nil && c.Body.IDTTL != 0)
			dst = append(dst, 0, byte(c.Op), flags, c.NS)
		}
		if c.Tag != 0 {
			dst = binary.AppendUvarint(dst, c.Tag)
		}
		if len(c.ID) > 0 {
			if dst = appendBytes(dst, c.ID); version > frameV1 {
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

// readRequest appends the calls of a request to dst. Their keys alias b. A call that this
// node does not understand is marked undecodable and does not affect the others.
func readRequest(dst []Call, b []byte, limits *Limits) ([]Call, error) {
	r := frameReader{b: b, limits: limits}
	if r.version = r.byte(); r.version < frameV1 || r.version > frameV3 {
		return nil, fmt.Errorf("request of version %d, this node reads up to %d", r.version, frameV3)
	}
	if r.version >= frameV3 {
		r.readSender()
	}
	if dst = r.calls(dst); r.bad || len(r.b) > 0 {
		return nil, errFrame
	}
	return dst, nil
}

func (r *frameReader) calls(dst []Call) []Call {
	for n := r.count(maxFrameCalls); n > 0 && !r.bad; n-- {
		dst = append(dst, Call{Owner: r.owner})
		c := &dst[len(dst)-1]
		if r.unknown = false; r.version == frameV1 {
			if !r.call(c) {
				// Its length is unknown. The sender forwards the unanswered rest again.
				r.b, r.unknown, n = nil, true, 1
			}
		} else if body := r.bytes(len(r.b)); !r.bad {
			rest := r.b
			r.b = body
			known := r.call(c)
			r.b, r.bad, r.unknown = rest, false, !known || r.unknown || r.bad || len(r.b) > 0
		}
		if r.unknown {
			*c = Call{Op: Type, undecodable: true}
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
	if !c.Op.Known() || flags&^frameFlagsV2 != 0 || r.version == frameV1 && operations[op].since >= fsm.VersionTxn {
		return false
	}
	c.Traced, c.Force, c.CountRefund = flags&frameTraced != 0, flags&frameForce != 0, flags&frameCountRefund != 0
	if flags&frameTagged != 0 {
		c.Tag = r.uvarint()
	}
	if flags&frameID != 0 {
		if c.ID = r.bytes(MaxID); len(c.ID) == 0 || !c.Decides() {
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
		c.Owner, b.IDTTL, b.Hold.TTL, b.Hold.Name = Owner(r.varint()), r.varint(), r.varint(), r.key()
	}
	r.unknown = r.unknown || c.NS >= Namespaces || c.Limit.Algorithm != algo.Throttle && c.CheckOptions(policy.MaxDuration) != nil
	return true
}

// appendReply appends the answers of calls, and the index of the newest entry
// that holds effects of theirs.
func appendReply(dst []byte, version uint8, index uint64, calls []Call) []byte {
	if dst == nil {
		dst = make([]byte, 0, 16+12*len(calls))
	}
	dst = binary.AppendUvarint(append(dst, version), index)
	return appendAnswers(binary.AppendUvarint(dst, uint64(len(calls))), version, calls)
}

func appendAnswers(dst []byte, version uint8, calls []Call) []byte {
	for i := range calls {
		c := &calls[i]
		if dst = append(dst, byte(c.Status.in(version))); c.Status != OK {
			if version > frameV1 {
				dst = appendString(dst, c.Detail)
			}
			continue
		}
		if dst = operations[c.Op].answer.append(dst, c); c.Traced {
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

// readReply reads the answers into the first calls and returns how many were
// answered, and the index.
func readReply(calls []Call, b []byte) (n int, index uint64, err error) {
	r := frameReader{b: b}
	if r.version = r.byte(); r.version < frameV1 || r.version > frameV3 {
		return 0, 0, fmt.Errorf("reply of version %d, this node reads up to %d", r.version, frameV3)
	}
	index, n = r.uvarint(), r.count(len(calls))
	if r.answers(calls[:n]); r.bad || len(r.b) > 0 {
		return 0, 0, errFrame
	}
	return n, index, nil
}

func (r *frameReader) answers(calls []Call) {
	for i := 0; i < len(calls) && !r.bad; i++ {
		c := &calls[i]
		if c.Status = Status(r.byte()); c.Status >= statuses {
			r.fail()
		}
		if c.Detail = ""; c.Status != OK {
			if r.version > frameV1 {
				c.Detail = string(r.bytes(len(r.b)))
			}
			continue
		}
		if operations[c.Op].answer.read(r, c); c.Traced {
			r.origin(c)
		}
	}
}
