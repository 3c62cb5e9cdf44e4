package leadership

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"
)

// An order to stand for election is Raft's TimeoutNow request. It has no term, so Raft obeys
// it however late it arrives, and deposes a healthy leader. We append the term to the sender's
// ID, which Raft does not read. Safety does not depend on that (lease/doc.go).
//
// The suffix has a second purpose. Some releases skip the wait for the exclusive lease if the
// ID is their leader's, and with the suffix it never is.
const orderTerm = " term "

// Order tells a voter to stand for election. Its answer can take seconds.
func (tr *Transfers) Order(to raft.Server, term uint64) <-chan error {
	req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax,
		ID:              fmt.Append(nil, tr.replica.RaftID, orderTerm, term),
		Addr:            []byte(tr.Self().Peer),
	}}
	answer := make(chan error, 1)
	go func() { answer <- tr.replica.Transport.TimeoutNow(to.ID, to.Address, req, &raft.TimeoutNowResponse{}) }()
	return answer
}

var errLateOrder = errors.New("the request to take over leadership arrived too late")

// CheckOrder returns why this node must not obey an order, or nil.
func (tr *Transfers) CheckOrder(req *raft.TimeoutNowRequest) error {
	if !tr.replica.Votes() {
		return errNoVote
	}
	_, suffix, _ := strings.Cut(string(req.ID), orderTerm)
	term, err := strconv.ParseUint(suffix, 10, 64)
	if err == nil && term < tr.replica.Logs.CurrentTerm() {
		return errLateOrder
	}
	// The sender has given up on an order that lay in the kernel while this process hung.
	if tr.Awake.PausedWithin(tr.Clock.Boot(), int64(tr.Cfg.Heartbeat/4)) {
		return errLateOrder
	}
	return nil
}

// errNoVote refuses an order to a non-voter. Raft would obey it, and the voters would not object: see
// [replica.Replica.AdmitCandidate].
var errNoVote = errors.New("this node is not a voter in its latest configuration and cannot become leader")
