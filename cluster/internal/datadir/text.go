package datadir

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

// The small text files of the data directory (identity, joining, unfinished) have one
// form:
//
//	limitd-<what> <version>
//	<content, one line>
//	<CRC32C of both lines, newlines included: 8 hex digits>

// newerText is an [ErrVersion] if b begins with another version than header does, which
// is looked at before anything else. What has the right checksum under header is a file
// of ours whose first line is damaged.
func newerText(b []byte, header string) error {
	first, rest, _ := strings.Cut(string(b), "\n")
	version, ok := strings.CutPrefix(first, header[:strings.LastIndexByte(header, ' ')+1])
	if _, err := strconv.ParseUint(version, 10, 32); !ok || err != nil || first == header {
		return nil
	}
	if n := len(rest) - 9; n >= 0 && rest[n:] == fmt.Sprintf("%08x\n", crc32.Checksum([]byte(header+"\n"+rest[:n]), castagnoli)) {
		return nil
	}
	return fmt.Errorf("%w: the header is %.40q, this limitd reads %q", ErrVersion, first, header)
}

// castagnoli is the CRC32C polynomial.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// FormatText returns a text file with the given header and one line of content.
func FormatText(header, line string) []byte {
	s := header + "\n" + line + "\n"
	return fmt.Appendf(nil, "%s%08x\n", s, crc32.Checksum([]byte(s), castagnoli))
}

// ParseText returns the content of a text file. The error wraps [ErrVersion] if the
// file has another version, and corrupt if it is invalid.
func ParseText(b []byte, header string, corrupt error) (string, error) {
	if err := newerText(b, header); err != nil {
		return "", err
	}
	_, rest, _ := strings.Cut(string(b), "\n")
	line, _, _ := strings.Cut(rest, "\n")
	if !bytes.Equal(b, FormatText(header, line)) {
		return "", fmt.Errorf("%w: invalid header or checksum", corrupt)
	}
	return line, nil
}
