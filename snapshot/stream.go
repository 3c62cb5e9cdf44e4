package snapshot

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
)

// A stream is a head, the live records in name order, and a trailer. FORMAT.md has the details.
const (
	streamMagic = "LIMITD"
	flagTrailer = 0xff // starts the trailer, in place of a record's flags

	// Sizes of the fields, in bytes.
	flagsSize    = 1
	nameLenSize  = 2
	stateLenSize = 4
	countSize    = 8

	headSize    = int64(len(streamMagic) + 1 + headerLen) // magic, version and header
	recordFixed = flagsSize + nameLenSize + expiryLen
	trailerSize = int64(flagsSize + countSize + crc32.Size)
)

const (
	streamBuffer = 64 << 10          // bytes read or written at a time
	streamLabel  = "snapshot stream" // takes the place of a file name in errors
)

// streamSize returns the number of bytes that encoder.record appends for the record.
func (x *value) streamSize(name []byte) int64 {
	n := int64(recordFixed + len(name))
	if x.flags == stateFollows {
		n += stateLenSize + int64(len(x.state))
	}
	return n
}

// encoder encodes a stream piece by piece: head once, record for each record, and then trailer. It
// does not validate the records. Its counters and checksum cover what has been encoded so far.
type encoder struct {
	version uint8 // 0 is written as 1
	begun   bool  // head was called
	ended   bool  // trailer was called
	records uint64
	bytes   int64
	crc     uint32
}

// account adds dst[start:] to the checksum and the byte count, and returns dst.
func (e *encoder) account(dst []byte, start int) []byte {
	e.crc = crc32.Update(e.crc, castagnoli, dst[start:])
	e.bytes += int64(len(dst) - start)
	return dst
}

func (e *encoder) head(dst []byte, h Header) []byte {
	e.begun = true
	start := len(dst)
	dst = append(dst, streamMagic...)
	dst = append(dst, max(e.version, 1))
	return e.account(appendHeader(dst, h), start)
}

func (e *encoder) record(dst, name []byte, x value) []byte {
	e.records++
	start := len(dst)
	dst = append(dst, x.flags)
	dst = binary.LittleEndian.AppendUint16(dst, uint16(len(name)))
	dst = binary.LittleEndian.AppendUint64(dst, uint64(x.expiry))
	if x.flags == stateFollows {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(len(x.state)))
	}
	dst = append(dst, name...)
	if x.flags == stateFollows {
		dst = append(dst, x.state...)
	}
	return e.account(dst, start)
}

func (e *encoder) trailer(dst []byte) []byte {
	e.ended = true
	start := len(dst)
	dst = append(dst, flagTrailer)
	dst = binary.LittleEndian.AppendUint64(dst, e.records)
	dst = e.account(dst, start)
	e.bytes += crc32.Size // the checksum does not cover itself
	return binary.LittleEndian.AppendUint32(dst, e.crc)
}

// Info summarizes a stream. Equal states in the same format version have equal checksums, on every
// node and in every run.
type Info struct {
	Header   Header
	Records  uint64
	Bytes    int64
	Checksum uint32 // the stream's last four bytes: the CRC32C of all bytes before them
}

func (e *encoder) info(h Header) Info {
	return Info{Header: h, Records: e.records, Bytes: e.bytes, Checksum: e.crc}
}

// StreamWriter writes a stream from records that the caller supplies.
type StreamWriter struct {
	w    io.Writer
	h    Header
	enc  encoder
	prev []byte // name of the previous record
	buf  []byte // encoded, but not yet written to w
}

// NewStreamWriter starts a stream of version 1 on w. Output is buffered, so the caller must Close it.
func NewStreamWriter(w io.Writer, h Header) *StreamWriter {
	sw := &StreamWriter{w: w, h: h}
	sw.buf = sw.enc.head(sw.buf, h)
	return sw
}

// Put writes the next record. Names must strictly ascend, and r must be live at the header's T.
func (sw *StreamWriter) Put(r Record) error {
	if err := checkNext(&sw.h, sw.prev, r.Name, r.Expiry); err != nil {
		return err
	}
	if err := checkRecord(r.Name, r.State); err != nil {
		return err
	}
	sw.prev = append(sw.prev[:0], r.Name...)
	x := value{flags: stateFollows, expiry: r.Expiry, state: r.State}
	if isExpiry(r.State, r.Expiry) {
		x = value{flags: stateIsExpiry, expiry: r.Expiry}
	}
	sw.buf = sw.enc.record(sw.buf, r.Name, x)
	if len(sw.buf) < streamBuffer {
		return nil
	}
	return sw.flush()
}

func (sw *StreamWriter) flush() error {
	_, err := sw.w.Write(sw.buf)
	sw.buf = sw.buf[:0]
	return err
}

// Close writes the buffered data and the trailer. It does not sync or close the underlying writer.
func (sw *StreamWriter) Close() (Info, error) {
	sw.buf = sw.enc.trailer(sw.buf)
	return sw.enc.info(sw.h), sw.flush()
}

// checkNext returns an error unless a record may come next in a stream with the header h: it must be
// live and sort after prev, which is nil for the first record.
func checkNext(h *Header, prev, name []byte, expiry int64) error {
	if expiry <= h.T {
		return fmt.Errorf("%s expired at %d, cluster time is %d", describe(name), expiry, h.T)
	}
	if prev != nil && bytes.Compare(prev, name) >= 0 {
		return fmt.Errorf("%s is out of order", describe(name))
	}
	return nil
}
