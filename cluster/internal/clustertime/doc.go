// Package clustertime keeps the clock on which all limits run, and carries it across failovers.
//
// # The problem
//
// A bucket refills as time passes, so a clock that jumps ahead admits calls that should be denied.
// Each machine has two clocks, and neither can serve a cluster:
//
//   - Wall clocks can be compared between machines, but they disagree, and anybody can set them. A new
//     leader whose wall clock is a minute ahead would give every bucket a minute's refill.
//   - The boot clock, CLOCK_BOOTTIME, measures elapsed time and cannot be set. But it starts at each
//     boot, so its readings mean nothing on another machine.
//
// Cluster time therefore takes its rate from the leader's boot clock, and its value from the Raft log.
// The leader stamps each entry with the cluster time. A node that stores an entry of the current term
// records a clock sample: the stamp, and its own boot clock before the write. If that node is elected,
// it continues from
//
//	stamp + (boot clock now - boot clock of the sample)
//
// The applied time is the latest stamp that the state machine has applied. All times are in nanoseconds.
//
// # The invariant
//
// A new leader's clock starts at or after the applied time. Apart from drift, it is not ahead of the
// furthest clock of the earlier leaders, had those kept running.
//
// The first half is enforced with a maximum. A leader applies all earlier entries before it sets its
// clock, so it also knows every charge that was committed. The second half holds because an entry is
// stamped before it arrives: the formula omits the time in transit, and counts nothing twice.
//
// So a bucket refills in a failover only for time that has really passed.
//
// Reads leave no stamp in the log. Package lease therefore gives a new leader a floor, which covers them.
//
// # One failover
//
// A bucket gains one token a second. A leads, and B's wall clock is an hour ahead.
//
//	real time  B's boot clock  cluster time
//	0.000 s    70.000 s        500.000 s     A takes the last token, and stamps the entry.
//	0.002 s    70.002 s        500.002 s     B receives the entry. Its sample is (500.000, 70.002).
//	0.100 s    70.100 s        500.100 s     A dies. The entry has been committed.
//	0.500 s    70.500 s        500.498 s     B leads, from 500.000 + (70.500 - 70.002).
//	1.002 s    71.002 s        501.000 s     B can admit the next call.
//
// The token returns 2 ms late, which is how long the entry took to reach B. B's wall clock plays no part.
//
// # The bound
//
// A failover loses the time between the stamp and the sample. That is normally the time to decide a round
// plus one network delay, and longer for a node that was catching up. If B dies before C has a sample of B's clock,
// C continues from A's. That regains the 2 ms that B lost, and no more.
//
// Boot clocks are trusted, so the new leader's drift since its sample passes into cluster time. An idle
// leader writes an entry after each [TickEvery] to keep that short: 5 s at 100 ppm is 0.5 ms. After a
// restart, the sample can be as old as [SaveEvery] plus the outage.
//
// If a faulty boot clock jumps ahead on a leader, or between a sample and an election, cluster time
// follows it. Only a jump of over 400 days is ignored.
//
// # Without a sample
//
// A new cluster starts at the median of the voters' wall clocks. A new shard's voters get a sample from its source instead.
//
// [Samples] are saved to disk, so they outlast a restart, but not a reboot. A new leader without one
// uses those of the other voters. If none that answers has one, only wall clocks can tell how long
// the cluster was down. The invariant's second half does not hold then, and docs/clocks.md tells
// operators what to do after a jump. See [Keeper.Elect].
//
// # Followers
//
// A follower may deny calls, so it needs the time too. An estimate that lags would deny a call whose
// token has returned. A [Follower] therefore takes only recent stamps, and says when it has none.
// A new leader cannot wait for a recent one, so [Samples] take any stamp of the current term.
package clustertime
