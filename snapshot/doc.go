// Package snapshot keeps the limiter's state on disk, in one bbolt file that is both the node's
// database and Raft's only snapshot.
//
// A node serves every decision from memory. After a restart it needs the Raft log and the file
// snapshot.db, which holds the state as it was at one index of that log. [Store] implements
// [raft.SnapshotStore] over that file. FORMAT.md describes the file and the stream. The package
// logs nothing.
//
// # Terms
//
//   - A record has a name, an opaque state and an expiry. It is live if its expiry is after the
//     snapshot's cluster time, T. The file may hold expired records, which count as absent.
//   - A name is a namespace, a key and a subkey, which the API calls ident.
//   - A value is a record's state and expiry as the file stores them, with a checksum.
//   - The tally is the number of records in the file and the sum of their checksums.
//   - The metadata is the snapshot's [Meta] and the tally.
//   - The local data is stored in the file but never replicated. It has two parts. The receipt is a
//     sample of the cluster clock. The note is the watermark by which the node detects a stale Raft log.
//   - A local snapshot is one that this node takes of its own state, by writing the changes since
//     the previous one. A change is a new record, a deletion, or a bulk deletion, which removes a
//     whole namespace or all records.
//   - A run is a sorted portion of those changes in a temporary file.
//   - The stream is a snapshot as a sequence of bytes ([ReadStream], [StreamWriter]). It is what a
//     follower receives, what "limitd snapshot save" writes, and what tests compare. It is canonical:
//     equal states have equal bytes, whatever the order of the writes and the Raft index.
//
// # Writing a snapshot
//
// The file goes from one complete snapshot to the next in one of three ways:
//
//   - An update in place is the normal way to take a local snapshot. [Sink.Commit] writes the
//     changes and the new metadata in one transaction (commit.go).
//   - A rebuild merges the stored records with runs into a new file (rebuild.go). It is used if the
//     transaction would be slower or need hundreds of megabytes, or if the changes were too many to
//     hold in memory and came in portions ([Sink.Add]).
//   - An install builds a new file from the leader's stream, which it verifies on the way. It is
//     refused if the node already has a newer state (install.go).
//
// # Crash safety
//
// After a crash, snapshot.db holds either the previous snapshot or the new one. An update in place
// is atomic because it is one synced bbolt transaction. A new file is built under a temporary name,
// synced, and renamed over the old one, and then the directory is synced. [OpenStore] removes any
// temporary files. Raft hears of success, and so may compact its log, only after the last sync.
//
// Most errors, such as a full disk, leave the previous snapshot, and the caller may try again. If
// it is unknown what snapshot.db holds on disk, or after an I/O error in writing a local snapshot
// or the local data, the store fails: it refuses all writes until a restart ([Store.Failed]).
// An I/O error while bbolt grows the file is an exception, because bbolt hides its cause. No page has
// been written at that point, so it is treated like a full disk.
//
// # Corruption
//
// bbolt checks only its two meta pages, so this package checks the rest. [CheckBolt] verifies the
// page structure before bbolt sees it. Every record has a CRC32C, and the tally reveals a page that
// was lost or is out of date. Corruption is an error that wraps [ErrDamaged] and names the file and
// the key. A corrupt record is never served.
//
// # Locks
//
// Writers take locks in this order, and may skip some:
//
//   - Sink.mu guards one sink.
//   - Store.snapshotMu lets one snapshot at a time change the records or replace the file.
//   - Store.rebuildMu is held during a rebuild, so that Close can wait for it.
//   - Store.writeMu is held for each write transaction on snapshot.db, and to replace the file.
//   - Store.mu guards the store's fields, and is never held during I/O.
//
// A [Reader] takes its own mutex, and then only the last of these. It has its own read transaction,
// and a reference that keeps its file open even after that has been replaced.
package snapshot
