package logstore

import (
	"io"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"

	"limitd/cluster/internal/walfile"
)

// walCodecID identifies walCodec in meta.db and in segment headers. Its low byte is the row version.
const walCodecID = wal.FirstExternalCodecID + rowVersion

// walCodec makes raft-wal store entries as checksummed rows.
type walCodec struct{}

// ID implements wal.Codec.
func (walCodec) ID() uint64 { return walCodecID }

// Encode implements wal.Codec.
func (walCodec) Encode(l *raft.Log, w io.Writer) error {
	_, err := w.Write(appendRow(make([]byte, 0, rowOverhead+len(l.Data)), l))
	return err
}

// Decode implements wal.Codec. l.Index must be set, because the row does not store it.
func (walCodec) Decode(row []byte, l *raft.Log) error { return decodeRow(l.Index, row, l) }

// walRows lets walfile recognize our rows among the remains of a torn write.
var walRows = walfile.Rows{
	Version: rowVersion, MinLen: rowOverhead, MaxBatch: 2 * MaxAppend,
	Valid: func(index uint64, row []byte) bool { return decodeRow(index, row, &raft.Log{}) == nil },
}
