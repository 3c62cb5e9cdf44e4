package peer

import (
	"encoding/hex"
	"fmt"
	"net"

	"limitd/cluster/internal/datadir"
)

// The handshake is the first exchange of every peer connection, before anything
// else is read: hello from the dialer, answer from the listener (hello.go).
// Each side checks the other, so that a node of another cluster, a mistaken
// address and a disk that was wiped show at once, with what to do about them.

// Refusal is the error of a handshake that one of the two sides refused.
type Refusal struct {
	Code   RefusalCode
	Text   string
	RaftID string // of the other side
	Local  bool   // this side refused
}

func (r *Refusal) Error() string {
	if r.Local {
		return r.Text
	}
	return fmt.Sprintf("refused by %s: %s", r.RaftID, r.Text)
}

// answer makes the listener's half of the handshake.
func (p *Port) answer(conn net.Conn) (Hello, error) {
	h, err := readHello(conn)
	if err != nil {
		p.logFailedHandshake(conn, "invalid handshake on the peer port", err)
		return h, err
	}
	if p.cfg.Hello != nil {
		p.cfg.Hello(h)
	}
	ref := p.check(h)
	a := answer{version: peerVersion, of: p.cfg.Identity(), raftID: p.cfg.RaftID}
	if ref != nil {
		a.code, a.text = ref.Code, ref.Text[:min(len(ref.Text), maxRefusalText)]
		p.log.refused("in", ref, "rejected peer connection", "peer", h.RaftID, "remote", conn.RemoteAddr())
	}
	if _, err := conn.Write(appendAnswer(nil, a)); err != nil {
		return h, err
	}
	if ref != nil {
		return h, ref
	}
	return h, nil
}

// check is the listener's judgement of a dialer; nil: welcome.
func (p *Port) check(h Hello) *Refusal {
	self := p.cfg.RaftID
	no := func(code RefusalCode, format string, args ...any) *Refusal {
		return &Refusal{Code: code, Text: fmt.Sprintf(format, args...), RaftID: h.RaftID, Local: true}
	}
	if h.version != peerVersion {
		return no(RefusedVersion, "peer protocol version %d is incompatible with version %d on %s: upgrade one release at a time", h.version, peerVersion, self)
	}
	if h.purpose != purposeRaft && h.purpose != purposeRPC {
		return no(RefusedPurpose, "unknown peer connection type %d", h.purpose)
	}
	if h.RaftID == self {
		return no(RefusedSelf, "both ends have raft id %s: a node's peer address is listed for another node, or its data directory was copied", self)
	}
	own := p.cfg.Identity()
	if text := otherGeneration(h.RaftID, h.Identity, self, own); text != "" { // it also explains the raft ids that do not match
		return no(RefusedGeneration, "%s", text)
	}
	if text := otherCluster(h.RaftID, h.Identity, self, own); text != "" { // so does this, after a restore
		return no(RefusedCluster, "%s", text)
	}
	if h.Expect != "" && h.Expect != self {
		return no(RefusedReceiver, "%s", wrongReceiver(h.Expect, self))
	}
	// One that knows the cluster is no wiped disk: it was a member before, and shall
	// hear that it is none any more; or it is one now, and this node lags behind.
	if ok, conflict := p.cfg.Known(h.RaftID); !ok && conflict != "" && h.Identity.Cluster == [16]byte{} {
		return no(RefusedMismatch, "%s", MismatchText(h.RaftID, conflict))
	}
	if h.purpose == purposeRaft && !p.raft.ready() {
		return no(RefusedNotReady, "Raft is not running on %s yet", self)
	}
	return nil
}

// introduce makes the dialer's half of the handshake.
func (p *Port) introduce(conn net.Conn, addr string, h Hello) error {
	if _, err := conn.Write(appendHello(nil, h)); err != nil {
		return fmt.Errorf("handshake: %w", err)
	}
	a, err := readAnswer(conn)
	if err != nil {
		return fmt.Errorf("handshake: %w", err)
	}
	ref := p.checkAnswer(h, a)
	if ref == nil {
		p.noteTransport(a.raftID, conn)
		return nil
	}
	p.log.refused("out "+addr, ref, "peer handshake failed", "peer", a.raftID, "address", addr)
	return ref
}

// checkAnswer is the dialer's judgement; it does not rely on the listener's.
func (p *Port) checkAnswer(h Hello, a answer) *Refusal {
	no := func(code RefusalCode, text string) *Refusal {
		return &Refusal{Code: code, Text: text, RaftID: a.raftID, Local: true}
	}
	switch {
	case a.version != peerVersion:
		return no(RefusedVersion, fmt.Sprintf("the peer uses protocol version %d and this node uses version %d: upgrade one release at a time", a.version, peerVersion))
	case a.code != handshakeOK:
		return &Refusal{Code: a.code, Text: a.text, RaftID: a.raftID}
	}
	if text := otherGeneration(a.raftID, a.of, h.RaftID, h.Identity); text != "" {
		return no(RefusedGeneration, text)
	}
	if text := otherCluster(a.raftID, a.of, h.RaftID, h.Identity); text != "" {
		return no(RefusedCluster, text)
	}
	switch {
	case h.Expect != "" && a.raftID != h.Expect:
		return no(RefusedReceiver, wrongReceiver(h.Expect, a.raftID))
	case a.raftID == h.RaftID:
		return no(RefusedSelf, "the peer has this node's Raft ID "+h.RaftID)
	}
	if ok, conflict := p.cfg.Known(a.raftID); !ok && conflict != "" && a.of.Cluster == [16]byte{} { // as in check
		return no(RefusedMismatch, MismatchText(a.raftID, conflict))
	}
	return nil
}

// otherCluster says what is wrong if the two have different cluster ids. A node
// without one (fresh, or not caught up) fits to any cluster: its raft id decides.
func otherCluster(a string, of Identity, b string, bOf Identity) string {
	if of.Cluster == bOf.Cluster || of.Cluster == [16]byte{} || bOf.Cluster == [16]byte{} {
		return ""
	}
	return fmt.Sprintf("%s belongs to cluster %s but %s belongs to cluster %s: correct the peer addresses if they are wrong. %s",
		a, hex.EncodeToString(of.Cluster[:]), b, hex.EncodeToString(bOf.Cluster[:]), compareFirst)
}

// otherGeneration says what is wrong if the two are of one cluster that was
// recovered without one of them. That one's state has another history since.
func otherGeneration(a string, of Identity, b string, bOf Identity) string {
	if of.Cluster != bOf.Cluster || of.Generation == bOf.Generation || of.Cluster == [16]byte{} {
		return ""
	}
	if of.Generation > bOf.Generation {
		a, of, b, bOf = b, bOf, a, of
	}
	return fmt.Sprintf("%s has cluster generation %d but %s has generation %d: the cluster was recovered without %s. %s",
		a, of.Generation, b, bOf.Generation, a, compareFirst)
}

// compareFirst favours neither side, because a recovery or restore may be a mistake.
const compareFirst = "Keep both data directories, and compare the nodes with `limitd cluster nodes`"

// wrongReceiver says what is wrong if got answers where want was expected.
func wrongReceiver(want, got string) string {
	if datadir.NodeID(want) == datadir.NodeID(got) {
		return fmt.Sprintf("expected member %s but reached %s, which has a new data directory. %s", want, got, replaceMember(want))
	}
	return fmt.Sprintf("expected member %s but reached %s: correct the peer addresses in the configuration", want, got)
}

// MismatchText says what is wrong with a raft id whose node id is a member's.
func MismatchText(raftID, member string) string {
	return fmt.Sprintf("Raft ID %s does not match member %s: the data directory of %s is new. %s. If that member still runs, give the new node another ID instead", raftID, member, datadir.NodeID(raftID), replaceMember(member))
}

func replaceMember(old string) string {
	return fmt.Sprintf("With --peers, the leader replaces the member automatically. Otherwise check the directory's path and mount, or remove member %s from the cluster (limitd cluster remove %s) and start the node with --join", old, datadir.NodeID(old))
}
