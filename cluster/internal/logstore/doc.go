// Package logstore is a node's Raft log and stable store. cluster/FORMAT.md describes the files.
//
// Raft trusts its stores, so this package detects corrupt files and stale copies before Raft sees
// them. A node that may have forgotten an entry that it acknowledged, or a vote that it cast,
// refuses to start.
//
// # Layers
//
// [Store] implements Raft's interfaces on a [Backend]. There are two kinds of backend:
//
//   - [Wal], the default, is a walLog. raft-wal writes the entries to segment files. The stable
//     store and the list of segments are in meta.db, which is a boltLog without entries.
//   - [Bolt] is a boltLog: one bbolt file with the entries and the stable store. It uses boltStore
//     for the current format, which raft-boltdb writes, and legacyBolt to read format 2.
//
// # Terms
//
//   - The stable store is a small map of values, such as Raft's current term and vote.
//   - A command is an entry for the state machine. Its first byte is its entry version.
//   - A row is an entry as it is stored, with its checksum.
//   - A stale page or file is an old copy: its checksums are valid, but it lacks later writes.
//   - A tally summarizes a bbolt file: the range of entries, the sum of their checksums and the IDs
//     of the last transactions.
//   - The incarnation is a counter in the stable store. It rises at each start, and before entries
//     are deleted from the end of the log. So within one incarnation, the last index never falls.
//   - The watermark is how far the store has durably come: incarnation, last entry, term and vote.
//   - The note is a copy of the watermark in snapshot.db.
//   - The base is the index of the last snapshot that replaced the whole log.
//   - A segment is listed if meta.db records it. The last one, the tail, takes the appends. The
//     others are sealed. The spare is a file of zeros that will become the next segment.
//   - A torn write is an append that a crash cut short; see package walfile.
//
// # Crash safety
//
// A write is synced before it returns, except a vote's term, which is written with its candidate.
// After the first failure the store refuses all further use by Raft; see [Disk].
//
// A change that takes several steps is ordered so that a crash may follow any of them:
//
//   - A new, upgraded or migrated log is built under another name, and renamed when it is complete.
//   - A segment's file is synced before it is listed, and is removed only after it is unlisted.
//   - Deletion works inwards from one end of the log, so the remaining entries are consecutive.
//   - A vote's term and candidate are stored in one transaction.
//   - The watermark advances only after the write that it describes, so the note is never ahead of
//     the log.
//
// Calls of snapshot.Failpoint mark the places where tests crash the process.
//
// # Checks at startup
//
// Given that order, a crash cannot cause any of the following, so each is an error:
//
//   - An entry or value does not match its checksum. This is also checked at every later read.
//   - A bbolt file does not match its tally, which reveals a stale page (boltstore.go).
//   - A listed segment is missing, or has damage other than a torn write (package walfile).
//   - The log is behind the note, which reveals a stale log ([Store.CheckNote]).
//   - Entries are missing between the snapshot and the log, which reveals a stale snapshot.db
//     ([Store.Continues]). A stale snapshot that the log continues is harmless.
//
// A backend changes nothing on disk before its first write, so a log that fails a check stays as it
// was found.
package logstore
