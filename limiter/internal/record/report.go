package record

import "encoding/binary"

// Report is a check that a non-voter has admitted. It travels to the leader and is not stored.
// Its Hold has the time of the admission in Until. The Epoch of a fixed limit is the end of its window.
type Report struct {
	Owner      uint64
	IDTTL      int64
	Refundable bool
	Hold
}

const reportV1 = 1

// Append encodes the report.
func (x *Report) Append(dst []byte) []byte {
	dst = appendBools(appendVarints(appendUint64(append(dst, reportV1), x.Owner), x.IDTTL), x.Refundable)
	return x.Hold.Append(dst)
}

// DecodeReport reads what Append wrote.
func DecodeReport(b []byte, parse ParseLimit) (Report, error) {
	in := reader{b: b}
	if in.byte() != reportV1 {
		in.fail()
	}
	x, hold := Report{Owner: in.uint64(), IDTTL: in.varint(), Refundable: in.bool()}, in.rest()
	err := in.done("report")
	if err == nil {
		x.Hold, err = DecodeHold(hold, parse)
	}
	return x, err
}

// Reported is the number of the last report of one process that has been recorded.
type Reported uint64

// Append encodes the record.
func (n Reported) Append(dst []byte) []byte { return binary.LittleEndian.AppendUint64(dst, uint64(n)) }

// DecodeReported reads what Append wrote.
func DecodeReported(b []byte) (Reported, error) {
	in := reader{b: b}
	n := Reported(in.uint64())
	return n, in.done("report cursor")
}
