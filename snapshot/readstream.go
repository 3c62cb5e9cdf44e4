package snapshot

import (
	"bufio"
	"encoding/binary"
	"hash/crc32"
	"io"
)

// ReadStream reads a stream to its end, and verifies its format, order, size limits, record count and
// checksum. It calls head once, and then rec for each record in name order. The slices are valid
// only during the call. The checksum comes last, so the caller must discard what it has received
// unless ReadStream returns nil.
//
// Errors wrap ErrDamaged or ErrVersion, or come from r, head or rec. Memory use is bounded by the
// bytes actually read, whatever a corrupt length field claims.
func ReadStream(r io.Reader, head func(Header) error, rec func(Record) error) (Header, error) {
	info, err := readStream(r, head, rec)
	return info.Header, err
}

// Inspect verifies a stream as ReadStream does, and returns a summary of it.
func Inspect(r io.Reader) (Info, error) {
	return readStream(r, func(Header) error { return nil }, func(Record) error { return nil })
}

func readStream(r io.Reader, head func(Header) error, rec func(Record) error) (Info, error) {
	d := decoder{r: bufio.NewReaderSize(r, streamBuffer)}
	h, err := d.head()
	if err != nil {
		return Info{}, err
	}
	info := Info{Header: h}
	if err := head(h); err != nil {
		return info, err
	}
	var prev []byte
	for {
		x, err := d.next()
		if err != nil {
			return info, err
		}
		if x.Name == nil {
			return Info{Header: h, Records: d.records, Bytes: d.bytes, Checksum: d.crc}, nil
		}
		if err := checkNext(&h, prev, x.Name, x.Expiry); err != nil {
			return info, damagedStream("%v", err)
		}
		prev = append(prev[:0], x.Name...)
		if err := rec(x); err != nil {
			return info, err
		}
		d.records++
	}
}

func damagedStream(format string, args ...any) error {
	return damaged(streamLabel, format, args...)
}

// decoder parses a stream. Its counters and checksum cover what has been read so far.
type decoder struct {
	r       *bufio.Reader
	records uint64
	bytes   int64
	crc     uint32
	buf     []byte // the last field read, or the current record's name followed by its state
}

// read reads n bytes into d.buf[at:], adds them to the checksum and returns them. It keeps d.buf[:at].
func (d *decoder) read(at, n int) ([]byte, error) {
	for start := at; start < at+n; {
		// n may be corrupt, so grow the buffer only as the data arrives.
		end := min(start+streamBuffer, at+n)
		if end > cap(d.buf) {
			d.buf = append(d.buf[:start], make([]byte, end-start)...)
		}
		d.buf = d.buf[:end]
		got, err := io.ReadFull(d.r, d.buf[start:])
		d.bytes += int64(got)
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			return nil, damagedStream("truncated: the stream ends after %d bytes", d.bytes)
		}
		if err != nil {
			return nil, err
		}
		start = end
	}
	b := d.buf[at : at+n]
	d.crc = crc32.Update(d.crc, castagnoli, b)
	return b, nil
}

// head reads the magic string, the version and the header.
func (d *decoder) head() (Header, error) {
	b, err := d.read(0, len(streamMagic)+1)
	if err != nil {
		return Header{}, err
	}
	magic := b[:len(streamMagic)]
	if string(magic) != streamMagic {
		return Header{}, damagedStream("not a limitd snapshot: begins with %q, expected %q", magic, streamMagic)
	}
	version := b[len(streamMagic)]
	if !readable(version) {
		return Header{}, versionError(streamLabel, version, Reads)
	}
	b, err = d.read(0, headerLen)
	if err != nil {
		return Header{}, err
	}
	return decodeHeader(b), nil
}

// next returns the next record, which is valid until the next call. At the end it verifies the
// trailer and returns a nil name.
func (d *decoder) next() (Record, error) {
	b, err := d.read(0, flagsSize)
	if err != nil {
		return Record{}, err
	}
	flags := b[0]
	switch flags {
	case stateFollows, stateIsExpiry:
		return d.record(flags)
	case flagTrailer:
		return Record{}, d.trailer()
	}
	return Record{}, damagedStream("record %d has unknown flags %x", d.records, flags)
}

// record reads the rest of a record after its flags.
func (d *decoder) record(flags byte) (r Record, err error) {
	b, err := d.read(0, nameLenSize+expiryLen)
	if err != nil {
		return r, err
	}
	nameLen := int(binary.LittleEndian.Uint16(b))
	r.Expiry = int64(binary.LittleEndian.Uint64(b[nameLenSize:]))
	stateLen, err := d.stateLen(flags)
	if err != nil {
		return r, err
	}
	name, err := d.read(0, nameLen)
	if err != nil {
		return r, err
	}
	if _, _, _, err := SplitName(name); err != nil {
		return r, damagedStream("%v", err)
	}
	if flags == stateIsExpiry {
		d.buf = binary.LittleEndian.AppendUint64(d.buf[:nameLen], uint64(r.Expiry))
	} else {
		_, err = d.read(nameLen, stateLen)
		if err != nil {
			return r, err
		}
	}
	r.Name = d.buf[:nameLen:nameLen] // the buffer may have moved since name was read
	r.State = d.buf[nameLen : nameLen+stateLen]
	if flags == stateFollows && isExpiry(r.State, r.Expiry) {
		return r, damagedStream("%s is not canonical: its state repeats its expiry", describe(r.Name))
	}
	return r, nil
}

// stateLen returns the length of a record's state, which it reads unless the flags imply it.
func (d *decoder) stateLen(flags byte) (int, error) {
	if flags == stateIsExpiry {
		return expiryLen, nil
	}
	b, err := d.read(0, stateLenSize)
	if err != nil {
		return 0, err
	}
	n := binary.LittleEndian.Uint32(b)
	if n > MaxState {
		return 0, damagedStream("record %d has a state of %d bytes, the maximum is %d", d.records, n, MaxState)
	}
	return int(n), nil
}

// trailer verifies the record count and the checksum, and that the stream ends after them.
func (d *decoder) trailer() error {
	b, err := d.read(0, countSize)
	if err != nil {
		return err
	}
	count := binary.LittleEndian.Uint64(b)
	if count != d.records {
		return damagedStream("found %d records, the trailer says %d", d.records, count)
	}
	computed := d.crc
	b, err = d.read(0, crc32.Size)
	if err != nil {
		return err
	}
	stored := binary.LittleEndian.Uint32(b)
	if stored != computed {
		return damagedStream("checksum is %08x, the trailer says %08x", computed, stored)
	}
	d.crc = computed // the checksum does not cover itself
	_, err = d.r.ReadByte()
	switch err {
	case io.EOF:
		return nil
	case nil:
		return damagedStream("unexpected data after the trailer")
	}
	return err
}
