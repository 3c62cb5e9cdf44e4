package snapshot

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// This file encodes the metadata and the local data. FORMAT.md has the layouts.

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

const (
	headerLen = 8 + 8 + 8 + 8 + 16 + 8 // the fields of Header

	// The metadata before the configuration: version, index, term, configuration index, header,
	// tally and the configuration's length.
	metaFixed   = 1 + 8 + 8 + 8 + headerLen + 8 + 8 + confLenSize
	confLenSize = 4

	receiptVersion = 1
	receiptFixed   = 1 + 8 + 8 // a receipt before the boot ID: version, At and Boot
)

// tally is the number of records in a file and the sum of their checksums. It does not depend on
// their order, so a transaction can update it from just the records that it changes.
type tally struct{ records, sum uint64 }

func (t *tally) add(crc uint32) {
	t.records++
	t.sum += uint64(crc)
}

func (t *tally) sub(crc uint32) {
	t.records--
	t.sum -= uint64(crc)
}

// check returns ErrDamaged unless t, counted from the file at path, equals the tally in its metadata.
func (t tally) check(path string, m *fileMeta) error {
	if t == m.tally {
		return nil
	}
	return damaged(path, "found %d records with checksum sum %x, expected %d with %x", t.records, t.sum, m.records, m.sum)
}

// fileMeta is the metadata as it is stored.
type fileMeta struct {
	Meta
	tally
	version uint8 // format version; 0 is written as 1
}

// fields consumes fixed-size fields from a buffer whose length the caller has checked.
type fields []byte

func (f *fields) next(n int) []byte {
	b := (*f)[:n]
	*f = (*f)[n:]
	return b
}

func (f *fields) uint64() uint64 { return binary.LittleEndian.Uint64(f.next(8)) }

func appendHeader(dst []byte, h Header) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(dst, h.Last)
	dst = le.AppendUint64(dst, uint64(h.T))
	dst = le.AppendUint64(dst, uint64(h.Offset))
	dst = le.AppendUint64(dst, h.Chain)
	dst = append(dst, h.ClusterID[:]...)
	return le.AppendUint64(dst, h.Generation)
}

// decodeHeader decodes the first headerLen bytes of b.
func decodeHeader(b []byte) (h Header) {
	f := fields(b)
	h.Last = f.uint64()
	h.T = int64(f.uint64())
	h.Offset = int64(f.uint64())
	h.Chain = f.uint64()
	copy(h.ClusterID[:], f.next(len(h.ClusterID)))
	h.Generation = f.uint64()
	return h
}

func appendMeta(dst []byte, m fileMeta) []byte {
	le := binary.LittleEndian
	start := len(dst)
	dst = append(dst, max(m.version, 1))
	dst = le.AppendUint64(dst, m.Index)
	dst = le.AppendUint64(dst, m.Term)
	dst = le.AppendUint64(dst, m.ConfigurationIndex)
	dst = appendHeader(dst, m.Header)
	dst = le.AppendUint64(dst, m.records)
	dst = le.AppendUint64(dst, m.sum)
	conf := raft.EncodeConfiguration(m.Configuration)
	dst = le.AppendUint32(dst, uint32(len(conf)))
	dst = append(dst, conf...)
	return le.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
}

// decodeMeta verifies and decodes the metadata of the file at path.
func decodeMeta(path string, b []byte) (m fileMeta, err error) {
	if len(b) == 0 {
		return m, damaged(path, "metadata is missing")
	}
	m.version = b[0]
	body, sumOK := checkedBody(b)
	// Every version ends with this checksum. Check the version before the layout, so that an intact
	// file from a later release is not reported as corrupt.
	if sumOK && !readable(m.version) {
		return m, versionError("metadata of "+path, m.version, Reads)
	}
	if !sumOK || !hasMetaLength(body) {
		return m, damaged(path, "metadata checksum mismatch")
	}
	f := fields(body[1:])
	m.Index = f.uint64()
	m.Term = f.uint64()
	m.ConfigurationIndex = f.uint64()
	m.Header = decodeHeader(f.next(headerLen))
	m.records = f.uint64()
	m.sum = f.uint64()
	err = catchCorruption(path, func() error { // Raft panics on a configuration that it cannot decode
		m.Configuration = raft.DecodeConfiguration(body[metaFixed:])
		return nil
	})
	return m, err
}

// hasMetaLength reports whether body is exactly the fixed fields and a configuration of the length
// that they state.
func hasMetaLength(body []byte) bool {
	if len(body) < metaFixed {
		return false
	}
	confLen := int(binary.LittleEndian.Uint32(body[metaFixed-confLenSize:]))
	return len(body) == metaFixed+confLen
}

func appendReceipt(dst []byte, r Receipt) []byte {
	le := binary.LittleEndian
	start := len(dst)
	dst = append(dst, receiptVersion)
	dst = le.AppendUint64(dst, uint64(r.At))
	dst = le.AppendUint64(dst, uint64(r.Boot))
	dst = append(dst, r.BootID...)
	return le.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
}

// decodeReceipt verifies and decodes a receipt. Like decodeMeta, it checks the version first.
func decodeReceipt(path string, b []byte) (r Receipt, err error) {
	body, sumOK := checkedBody(b)
	hasVersion := sumOK && len(body) > 0
	if hasVersion && body[0] != receiptVersion {
		return r, versionError("clock sample of "+path, body[0], receiptVersion)
	}
	if !sumOK || len(body) < receiptFixed {
		return r, damaged(path, "clock sample checksum mismatch")
	}
	f := fields(body[1:])
	r.At = int64(f.uint64())
	r.Boot = int64(f.uint64())
	r.BootID = string(body[receiptFixed:])
	return r, nil
}

func appendNote(dst, note []byte) []byte {
	start := len(dst)
	dst = append(dst, note...)
	return binary.LittleEndian.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
}

// decodeNote verifies b and returns a copy of the note in it.
func decodeNote(path string, b []byte) ([]byte, error) {
	note, ok := checkedBody(b)
	if !ok || len(note) == 0 {
		return nil, damaged(path, "log watermark checksum mismatch")
	}
	return bytes.Clone(note), nil
}

// checkedBody returns b without its trailing checksum, and whether that checksum matches.
func checkedBody(b []byte) ([]byte, bool) {
	n := len(b) - crc32.Size
	if n < 0 {
		return nil, false
	}
	return b[:n], binary.LittleEndian.Uint32(b[n:]) == crc32.Checksum(b[:n], castagnoli)
}
