package snapshot

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Size limits of a record, in bytes. Commit and ReadStream reject a longer name, subkey or state.
const (
	MaxName  = 32768                              // a whole name; this is bbolt's limit on keys
	MaxIdent = 255                                // the subkey in a name
	MaxKey   = MaxName - nameHeaderLen - MaxIdent // the longest key that fits with any subkey
	MaxState = 16 << 20                           // a state
)

const (
	namespaceLen  = 1
	nameHeaderLen = namespaceLen + 2 // the namespace and the key's length
)

// AppendName appends the name of the record with the given namespace, key and subkey:
//
//	ns(1) len(key)(2, big endian) key ident
//
// The records of one key are therefore adjacent in name order. It does not check the limits: a key
// longer than MaxKey may give a name that Commit refuses.
func AppendName(dst []byte, ns uint8, key, ident []byte) []byte {
	dst = append(dst, ns)
	dst = binary.BigEndian.AppendUint16(dst, uint16(min(len(key), math.MaxUint16)))
	dst = append(dst, key...)
	return append(dst, ident...)
}

// SplitName is the inverse of AppendName, and returns an error for an invalid name. key and ident
// alias name.
func SplitName(name []byte) (ns uint8, key, ident []byte, err error) {
	if len(name) > MaxName {
		return 0, nil, nil, fmt.Errorf("record name has %d bytes, the maximum is %d", len(name), MaxName)
	}
	if len(name) < nameHeaderLen {
		return 0, nil, nil, fmt.Errorf("record name %x is shorter than its prefix", name)
	}
	keyLen := int(binary.BigEndian.Uint16(name[namespaceLen:]))
	keyEnd := nameHeaderLen + keyLen
	subkeyLen := len(name) - keyEnd
	if subkeyLen < 1 || subkeyLen > MaxIdent {
		return 0, nil, nil, fmt.Errorf("record name %.64x: a key of %d bytes leaves no subkey of 1 to %d bytes", name, keyLen, MaxIdent)
	}
	return name[0], name[nameHeaderLen:keyEnd:keyEnd], name[keyEnd:], nil
}

// checkRecord rejects an invalid name or an oversized state, which a stream could not carry.
func checkRecord(name, state []byte) error {
	if _, _, _, err := SplitName(name); err != nil {
		return err
	}
	if len(state) > MaxState {
		return fmt.Errorf("state of %s has %d bytes, the maximum is %d", describe(name), len(state), MaxState)
	}
	return nil
}

// describe formats a record's name for an error message.
func describe(name []byte) string {
	ns, key, ident, err := SplitName(name)
	if err != nil {
		return fmt.Sprintf("record %.64x", name)
	}
	return fmt.Sprintf("namespace %d key %.256q record %x", ns, key, ident)
}
