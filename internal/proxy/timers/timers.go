// Package timers is the table of the proxy's durations, each with its reason. Packages proxy and
// watch define the terms. The mirror has its own durations.
package timers

import (
	"time"

	"limitd/internal/proxy/link"
)

const ms = time.Millisecond

// Delivery of a batch.
const (
	LastAttempts    = 400 * ms         // the end of the timeout, kept for getting an error or on_error's answer from a node
	ShortestAttempt = 60 * ms          // leaves a node time to answer, because a missed answer costs the connection
	FirstRetry      = 2 * ms           // the first pause between attempts; an election takes little longer
	LongestRetry    = 50 * ms          // the pause doubles up to this, which a failover adds at most
	StayHome        = 10 * time.Second // at a follower after the leader's refusal, so that not every call is refused first
	Detection       = 600 * ms         // of a dead or silent leader, usually; an outage is dated no earlier, so an election has its time
	ResendWithin    = 30 * time.Minute // of freezes; the leader forgets a slot after an hour, and would charge a later copy again
	Grouping        = 50 * ms          // goes on after a busy moment, because callers return in waves
	GroupSlack      = 50 * ms          // between the deadlines in a group, whose members all fail at that of the first
)

// Patience is the part of a timeout in which a batch waits for a leader.
func Patience(timeout time.Duration) time.Duration { return timeout - min(LastAttempts, timeout/2) }

// Clients. The first two equal a node's defaults.
const (
	ClientWrite  = 5 * time.Second  // without taking any reply, after which a client loses its connection and buffers
	ClientUpload = time.Minute      // for the rest of a large command, which holds shared memory
	Linger       = 100 * ms         // before a close, whose reset would discard the last replies
	FirstLook    = 10 * ms          // at the client of a late batch; above an ordinary call's time, and below any client's timeout
	Drain        = 30 * ms          // after the last accept, in which a client that connects for each request can log in and call
	AcceptRetry  = 50 * ms          // after a failed accept, which would otherwise spin
	LogEvery     = 10 * time.Second // for events that every client may cause
	AdviseEvery  = time.Minute      // for a warning about the clients' settings
)

// Sweeps and probes.
const (
	QuietSweeps   = link.ProbePeriod * 5 / 6 // if nobody asks; with its jitter, as seldom as the nodes allow
	HurriedSweeps = 100 * ms                 // at the fastest, however many sessions ask
	Overdue       = 50 * ms                  // an answer is late after this, which is well above a commit's time
	PatientSweeps = 400 * ms                 // the same for an idle proxy of a large fleet, whose probes would make a slow moment last
	FailedSweeps  = 2 * time.Second          // for a failed session, so that its client can reconnect before its next call
	Fresh         = time.Second              // after a call's sweep, further calls fail by the view, so that they do not queue
	Refresh       = 500 * ms                 // the most that a call waits for a fresh view; enough for a lookup and a handshake
	BriefRefresh  = 100 * ms                 // the same beside a survivor, which answers or forwards the call in any case
	Silence       = 300 * ms                 // without an answer, after which a node is given up; as raft.silence_timeout
	SecondLook    = 10 * ms                  // for an answer after Silence, in case it was the proxy that did not run
)

// Addresses and dials.
const (
	Connect     = time.Second      // for TCP; the kernel would double its pauses, and so miss the network's return
	Handshake   = 3 * time.Second  // for TLS and the first probe; a shorter one would waste a busy node's work
	Dropped     = 2 * Silence      // without an answer, after which a link may have been dropped, and is not just slow
	MinBackoff  = 100 * ms         // between dials that fail, as a restart takes longer; it doubles each time
	MaxBackoff  = time.Second      // lets limits apply within 2 s of the nodes' return
	FleetSpread = 2 * time.Second  // the longest random wait before a dial, for each 150 proxies; it bounds a node's handshakes
	Recheck     = 30 * time.Second // between dials that only show an expired certificate or a repointed load balancer
	Resolve     = time.Second      // at least between lookups, to spare DNS, and the timeout of one
	ResolveSoon = 200 * ms         // the same without a leader, which may have a new address
	Reload      = 10 * time.Second // between reads of the certificates while all nodes are up, in case no SIGHUP comes
	Forget      = 2 * Handshake    // a node that is down and no longer listed; until then, it may only be paused
	Report      = 2 * time.Minute  // another cluster behind a load balancer, so that its alert outlasts some rechecks
)

// Pools.
const (
	Borrow     = time.Second      // the most that a batch waits for a connection, so that it can still try another node
	CheckAfter = 100 * ms         // idle, a socket is checked before use, because a write to a closed one causes doubt
	PingAfter  = time.Second      // idle, a connection is pinged before use, because a NAT may have dropped it
	LatePing   = 10 * time.Second // for the answer, because an overloaded node should get no handshakes
	Idle       = time.Minute      // before a spare connection is closed; it may serve the next burst
	Spare      = 2 * time.Second  // the longest random wait before each connection that is only kept ready
	Crowded    = 5 * time.Minute  // after calls have overlapped, more connections stay ready for a failover
)

// Freezes.
const (
	ShortestFreeze = time.Second      // a gap between pulses that a busy machine does not explain
	LongFreeze     = 10 * time.Second // after which new connections are quicker than finding out which were dropped
	OutageOutlives = time.Minute      // of a freeze, after which the outage from before it has probably ended
)

// The choice of a cluster.
const (
	FirstChoice    = 500 * ms         // a new proxy waits for all addresses, because the first to answer may be a stranger
	MajorityChoice = 50 * ms          // the same once most agree, because the rest may lead to a recovery
	LateSuccessor  = 10 * time.Second // after the first choice, a recovery that answers late still corrects it
	Replaced       = 10 * time.Second // every address leads to another cluster; a name may flap for less
	Abandoned      = 30 * time.Second // no address leads to the served cluster; a restart of all nodes takes less
)
