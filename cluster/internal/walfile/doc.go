// Package walfile verifies and seals raft-wal's segment files. It is the only code that knows their
// layout, and its tests fail if the library's format changes.
//
// raft-wal trusts its files. It stops reading the last segment at the first invalid frame, verifies
// the checksum of the last batch only, and recreates the last segment if it is missing. Each of
// these can silently drop acknowledged entries. So package logstore passes every segment to [Open]
// before raft-wal sees it.
//
// # Terms
//
//   - A segment is one file of the log: a header followed by batches.
//   - A frame is an 8-byte header and a payload; see frame.go.
//   - A row is the payload of an entry frame: one Raft entry, encoded by package logstore.
//   - A batch is the frames of one write. It is complete if it ends with a commit frame that has the
//     CRC32C of all bytes since the previous batch, or since the start of the file.
//   - To seal a segment is to end it with an index frame, which lists the offsets of its entries.
//     Nothing is appended after that batch.
//   - The metadata is the segment's types.SegmentInfo, which is stored in another file. It records
//     the seal after the index frame has been written.
//   - The tail is the last segment, the only one that the metadata does not record as sealed.
//   - A torn write is a batch of which only some sectors reached the disk before a crash.
//
// # Crash safety
//
// A segment is filled with zeros and synced before it is used. Each batch is synced before it is
// acknowledged and before the next one is written. A disk writes a sector completely or not at all.
//
// A crash can therefore damage only the last batch of the tail, and only by leaving some of its
// sectors zero. That batch was never acknowledged, so it is safe to discard. Any other damage may
// affect acknowledged entries, and Open reports it as corruption.
//
// Corruption that zeroes a sector of the last batch looks like a torn write. Only the watermark of
// package logstore can detect it.
package walfile
