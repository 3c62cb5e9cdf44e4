package model

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
)

// The algorithms, numbered as in the first byte of a record's subkey.
const (
	Throttle = 1 // CL.THROTTLE
	GCRA     = 2
	Token    = 3
	Leaky    = 4
	Fixed    = 5
	Sliding  = 6
	Log      = 7
	idRecord = 255 // not an algorithm: the record stores the charge of an ID
)

// maxPeriod is the longest period of a limit, about 146 years.
const maxPeriod = 1 << 62

// Identity tells the records of a key apart. Limits with the same algorithm and period share their
// state, whatever their other numbers are. Nodes store it as the record's subkey:
//
//	CL.THROTTLE       algorithm
//	calendar windows  algorithm, 0, calendar
//	other limits      algorithm, period as a uvarint
//	an ID             idRecord, and optionally 8 bytes for the user that owns it
type Identity struct {
	Algorithm uint8
	Period    int64 // 0 for CL.THROTTLE, a calendar or an ID
	Calendar  Calendar
}

var throttleIdentity = Identity{Algorithm: Throttle}

// IDs is the identity of the records that store the charges of IDs.
var IDs = Identity{Algorithm: idRecord}

func (id Identity) isBucket() bool     { return id.Algorithm >= Throttle && id.Algorithm <= Leaky }
func (id Identity) usesCalendar() bool { return id.Calendar.Unit > 0 }

// String names the algorithm and the period.
func (id Identity) String() string {
	if id.usesCalendar() {
		return fmt.Sprintf("algorithm %d, period %s", id.Algorithm, id.Calendar.text())
	}
	return fmt.Sprintf("algorithm %d, period %d ns", id.Algorithm, id.Period)
}

// ReadIdentity parses a subkey in hex, as traces have it.
func ReadIdentity(text string) (id Identity, err error) {
	const ownerLen = 8
	b, err := hex.DecodeString(text)
	if err != nil || len(b) == 0 {
		return id, fmt.Errorf("%q is no identity", text)
	}
	id.Algorithm = b[0]
	rest := b[1:]
	if id == IDs && len(rest) == ownerLen {
		return id, nil // the owner is ignored, because the users of a run do not share tokens
	}
	if id == throttleIdentity || id == IDs {
		if len(rest) > 0 {
			return id, fmt.Errorf("identity %q has more than one byte", text)
		}
		return id, nil
	}
	if id.Algorithm == Fixed && len(rest) > 0 && rest[0] == 0 {
		id.Calendar, err = decodeCalendar(rest[1:])
		return id, err
	}
	period, n := binary.Uvarint(rest)
	validAlgorithm := id.Algorithm >= GCRA && id.Algorithm <= Log
	validPeriod := n == len(rest) && period > 0 && period <= maxPeriod
	if !validAlgorithm || !validPeriod {
		return id, fmt.Errorf("identity %q is of no limit that this model knows", text)
	}
	id.Period = int64(period)
	return id, nil
}

// subkey returns the identity as nodes store it.
func (id Identity) subkey() []byte {
	switch {
	case id.usesCalendar():
		return append([]byte{id.Algorithm, 0}, id.Calendar.encode()...)
	case id.Period == 0:
		return []byte{id.Algorithm}
	}
	return binary.AppendUvarint([]byte{id.Algorithm}, uint64(id.Period))
}
