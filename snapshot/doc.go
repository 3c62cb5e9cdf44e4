// Package snapshot keeps the limiter's state on disk, in one bbolt file that is both the node's
// database and Raft's only snapshot.
//
// A node serves every decision from memory. After a restart it needs the Raft log and the file
// snapshot.db, which holds the state as it was at one index of that log. [Store] implements
// [raft.SnapshotStore] over that file. FORMAT.md describes the file and the stream. The package
// logs nothing.
//
// # Writing a snapshot
//
// The file always goes from one whole snapshot to the next, in one of three ways:
//
//   - Normally, the state machine hands only the changed records to [Sink.Commit], which writes
//     them, the deletions and the new metadata in one synced transaction. If the records are too
//     many to hold in memory, it hands them over in portions ([Sink.Add]).
//   - That transaction may take longer than writing the whole file, or need hundreds of megabytes
//     for the pages that it touches. Then the changes are merged with the stored records into a
//     new file, which is synced and renamed over the old one.
//   - A snapshot from the leader arrives as a stream. It is built beside the file, verified, synced
//     and renamed over it. One that is older than what the node has is refused before the rename.
//
// # The stream
//
// The stream ([ReadStream], [StreamWriter]) is canonical: equal states have equal bytes, whatever
// order the file was written in and at whatever Raft index it was taken. It is what a follower
// receives, what "limitd snapshot save" writes, and what tests compare.
//
// # Corruption
//
// bbolt checks only its two meta pages, so this package checks the rest. Every record has a CRC32C.
// The metadata has the number of records and the sum of their checksums, which also reveals a page
// that was lost or is out of date. [CheckBolt] walks the pages before bbolt sees them. Corruption
// is an error that wraps [ErrDamaged] and names the file and the key. A corrupt record is never
// served.
package snapshot
