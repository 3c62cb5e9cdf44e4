package peer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"

	"limitd/cluster/internal/datadir"
)

const (
	peerMagic      = "limitdPP"
	peerVersion    = 2
	purposeRaft    = 1 // raft's own protocol follows
	purposeRPC     = 2 // frames follow
	handshakeHead  = 12
	maxHandshake   = 1024 // bytes after the head
	maxRefusalText = 600
	lineageLength  = 16 + 8
)

// Identity says what a node belongs to: a cluster, and its generation, which each
// offline recovery of the cluster moves by one (Recover).
type Identity struct {
	Cluster    [16]byte // zeros: none yet
	Generation uint64   // from 1 on; 0 without a cluster
}

// Hello is what the dialer says.
type Hello struct {
	version  uint8
	purpose  uint8
	Identity Identity
	RaftID   string // the dialer's
	Expect   string // the raft id it wants to reach; "" if it knows none
}

// answer is what the listener says.
type answer struct {
	version uint8
	code    RefusalCode // handshakeOK, or why not
	of      Identity
	raftID  string // the listener's
	text    string // of a refusal, for the operator
}

// RefusalCode says why a handshake was refused. The numbers are on the wire.
type RefusalCode uint8

const (
	handshakeOK       RefusalCode = 0
	RefusedVersion    RefusalCode = 1 // another protocol version
	RefusedPurpose    RefusalCode = 2 // unknown purpose
	RefusedCluster    RefusalCode = 3 // another cluster id
	RefusedReceiver   RefusalCode = 4 // the dialer wanted another raft id
	RefusedMismatch   RefusalCode = 5 // the dialer's node id is a member's under another raft id
	RefusedSelf       RefusalCode = 6 // both sides have the same raft id
	RefusedNotReady   RefusalCode = 7 // raft does not run here (yet)
	RefusedGeneration RefusalCode = 8 // the cluster was recovered without one of the two
	RefusedPlaintext  RefusalCode = 9 // the listener requires TLS
)

// errHandshake is for bytes that are no handshake.
var errHandshake = errors.New("malformed peer handshake")

func appendHello(dst []byte, h Hello) []byte {
	return appendHandshake(dst, h.version, h.purpose, h.Identity, h.RaftID, h.Expect)
}

func appendAnswer(dst []byte, a answer) []byte {
	return appendHandshake(dst, a.version, byte(a.code), a.of, a.raftID, a.text)
}

// appendHandshake appends a hello or an answer: they have one form.
func appendHandshake(dst []byte, version, second uint8, of Identity, a, b string) []byte {
	dst = append(dst, peerMagic...)
	dst = append(dst, version, second)
	dst = binary.BigEndian.AppendUint16(dst, uint16(lineageLength+2+len(a)+2+len(b)))
	dst = append(dst, of.Cluster[:]...)
	dst = binary.BigEndian.AppendUint64(dst, of.Generation)
	for _, s := range [...]string{a, b} {
		dst = binary.BigEndian.AppendUint16(dst, uint16(len(s)))
		dst = append(dst, s...)
	}
	return dst
}

// readHandshake reads one hello or answer, and no byte more. What follows the
// head is read for any version, and left out of the result if it is not ours.
func readHandshake(r io.Reader) (version, second uint8, of Identity, a, b string, err error) {
	var head [handshakeHead]byte
	if _, err = io.ReadFull(r, head[:]); err != nil {
		return
	}
	if head[0] == tlsHandshakeRecord {
		err = fmt.Errorf("%w: the peer uses TLS, but this node has no cluster secret or peer certificate", errHandshake)
		return
	}
	if string(head[:8]) != peerMagic {
		err = fmt.Errorf("%w: missing prefix %q", errHandshake, peerMagic)
		return
	}
	version, second = head[8], head[9]
	n := int(binary.BigEndian.Uint16(head[10:]))
	if n > maxHandshake {
		err = fmt.Errorf("%w: %d bytes, at most %d", errHandshake, n, maxHandshake)
		return
	}
	body := make([]byte, n)
	if _, err = io.ReadFull(r, body); err != nil || version != peerVersion {
		return
	}
	if n < lineageLength {
		err = fmt.Errorf("%w: too short (%d bytes)", errHandshake, n)
		return
	}
	copy(of.Cluster[:], body)
	of.Generation = binary.BigEndian.Uint64(body[16:])
	body = body[lineageLength:]
	for _, s := range [...]*string{&a, &b} {
		if len(body) < 2 || len(body)-2 < int(binary.BigEndian.Uint16(body)) {
			err = fmt.Errorf("%w: truncated string", errHandshake)
			return
		}
		l := int(binary.BigEndian.Uint16(body))
		*s, body = string(body[2:2+l]), body[2+l:]
	}
	if len(body) != 0 {
		err = fmt.Errorf("%w: %d trailing bytes", errHandshake, len(body))
	}
	return
}

func readHello(r io.Reader) (h Hello, err error) {
	h.version, h.purpose, h.Identity, h.RaftID, h.Expect, err = readHandshake(r)
	if err == nil && h.version == peerVersion {
		err = checkRaftID(h.RaftID)
	}
	return h, err
}

func readAnswer(r io.Reader) (a answer, err error) {
	var code uint8
	a.version, code, a.of, a.raftID, a.text, err = readHandshake(r)
	a.code = RefusalCode(code)
	if err == nil && a.version == peerVersion {
		err = checkRaftID(a.raftID)
	}
	return a, err
}

// checkRaftID refuses what cannot be a raft id: it goes into logs and answers.
func checkRaftID(id string) error {
	if !datadir.ValidRaftID(id) {
		return fmt.Errorf("%w: raft id %.40q: 1 to %d printable ASCII characters are allowed", errHandshake, id, datadir.MaxRaftID)
	}
	return nil
}

// guestPrefix makes a Raft ID into one that no member has.
const guestPrefix = "guest."

// IsGuest says that the dialer does not call as a member.
func (h Hello) IsGuest() bool { return strings.HasPrefix(h.RaftID, guestPrefix) }

// HasCluster says that the dialer belongs to a cluster, or looks for a member of one.
func (h Hello) HasCluster() bool { return h.Identity.Cluster != [16]byte{} || h.Expect != "" }
