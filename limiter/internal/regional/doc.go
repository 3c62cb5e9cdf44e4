// Package regional lets a non-voter admit the checks of regional policies without a round trip
// to the leader. jepsen/SPECIFICATION.md states by how much a limit can then be exceeded.
//
// The node decides in the read-only pass that answers denials, on its replica, with its own
// unconfirmed units added to the cost. It then queues a report, which package limiter sends to
// the leader.
//
// # Terms
//
//   - A report is an admitted check with its resolved keys, limits and totals. The leader records
//     it like the commit of a hold: past the limits, and whatever the memory. Its totals are those
//     of the time of the admission.
//   - A stream is the reports of one process, numbered from 1. The leader stores the last number
//     with the charges. After a failure the node sends all unacknowledged reports again, and the
//     leader skips those that it has. So each is recorded once, and in order.
//   - A report is acknowledged when the leader has committed it, and confirmed when the node's
//     replica has applied that entry. In between, its units count twice rather than not at all.
//   - The backlog is the node's unconfirmed reports.
//   - A node's share of a limit is the most that it may have unconfirmed. It also leaves that much
//     of the limit as a margin, which only the leader admits.
//
// If the quorum needs a voter that is stopping, it waits for the reports for up to twice
// raft.heartbeat. The non-voters then admit nothing locally for five times raft.heartbeat, because
// new reports would find no leader. A rolling restart keeps the quorum, so it causes no such pause.
package regional
