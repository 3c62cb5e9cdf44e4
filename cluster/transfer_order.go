package cluster

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"
)

// An order to stand for election is Raft's TimeoutNow request. It has no term, so Raft obeys
// it however late it arrives, and deposes a healthy leader. We append the term to the sender's
// ID, which Raft does not read. Safety does not depend on that (lease_exclusive.go).
//
// The suffix has a second purpose. Some releases skip the wait for the exclusive lease if the
// ID is their leader's, and with the suffix it never is.
const orderTerm = " term "

// order tells a voter to stand for election. Its answer can take seconds.
func (tr *transfers) order(to raft.Server, term uint64) <-chan error {
	req := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{
		ProtocolVersion: raft.ProtocolVersionMax,
		ID:              fmt.Append(nil, tr.replica.raftID, orderTerm, term),
		Addr:            []byte(tr.cfg.self().Peer),
	}}
	answer := make(chan error, 1)
	go func() { answer <- tr.replica.trans.TimeoutNow(to.ID, to.Address, req, &raft.TimeoutNowResponse{}) }()
	return answer
}

var errLateOrder = errors.New("the request to take over leadership arrived too late")

// checkOrder returns why this node must not obey an order, or nil.
func (tr *transfers) checkOrder(req *raft.TimeoutNowRequest) error {
	if !tr.replica.votes() {
		return errNoVote
	}
	_, suffix, _ := strings.Cut(string(req.ID), orderTerm)
	term, err := strconv.ParseUint(suffix, 10, 64)
	if err == nil && term < tr.replica.logs.CurrentTerm() {
		return errLateOrder
	}
	// The sender has given up on an order that lay in the kernel while this process hung.
	if tr.awake.Paused(tr.clock.Boot(), int64(tr.cfg.Heartbeat/4)) {
		return errLateOrder
	}
	return nil
}
