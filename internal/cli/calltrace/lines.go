package calltrace

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var errLongLine = fmt.Errorf("the line is longer than %d bytes", MaxRow)

// lines reads text that may be gzipped, UTF-16 with a byte order mark, and have any line ending.
type lines struct {
	scan   *bufio.Scanner
	ahead  []string // peeked at, not yet returned
	number int      // of the line last returned
	err    error
}

func newLines(in io.Reader) (*lines, error) {
	buffered := bufio.NewReader(in)
	in = buffered
	magic, err := buffered.Peek(4)
	switch {
	case err != nil && err != io.EOF:
		return nil, err
	case string(magic) == "PK\x03\x04":
		return nil, errors.New("this is a zip archive or a spreadsheet; unpack it or save it as CSV")
	case bytes.HasPrefix(magic, []byte("\x1f\x8b")):
		if in, err = gzip.NewReader(buffered); err != nil {
			return nil, err
		}
	}
	scan := bufio.NewScanner(transform.NewReader(in, unicode.BOMOverride(transform.Nop)))
	scan.Buffer(nil, MaxRow+2)
	scan.Split(splitLine)
	return &lines{scan: scan}, nil
}

// splitLine is bufio.ScanLines, but a carriage return alone ends a line too.
func splitLine(data []byte, atEOF bool) (int, []byte, error) {
	if i := bytes.IndexAny(data, "\r\n"); i >= 0 && i+1 < len(data) && data[i] == '\r' && data[i+1] != '\n' {
		return i + 1, data[:i], nil
	}
	return bufio.ScanLines(data, atEOF)
}

// peek returns the line that follows after i others.
func (l *lines) peek(i int) (string, bool) {
	for len(l.ahead) <= i && l.err == nil {
		if l.scan.Scan() {
			l.ahead = append(l.ahead, strings.TrimPrefix(l.scan.Text(), "\ufeff"))
		} else if l.err = cmp.Or(l.scan.Err(), io.EOF); errors.Is(l.err, bufio.ErrTooLong) {
			l.err = errLongLine
		}
	}
	if len(l.ahead) <= i {
		return "", false
	}
	return l.ahead[i], true
}

// skip drops n lines that were peeked at.
func (l *lines) skip(n int) { l.ahead, l.number = l.ahead[n:], l.number+n }

func (l *lines) next() (string, error) {
	s, ok := l.peek(0)
	if !ok {
		l.number++
		return "", l.err
	}
	l.skip(1)
	return s, nil
}

// blank reports whether a row has only delimiters, spaces or a DOS end-of-file mark.
func blank(row string) bool { return strings.TrimSpace(strings.Trim(row, " \x1a"+delimiters)) == "" }

var spreadsheetError = regexp.MustCompile(`^(#N/A|#[A-Z/0]+[!?]|##+[,;|\t])`)

// comment reports whether row starts with a # that is not a cell such as #VALUE!.
func comment(row string) bool {
	row = strings.TrimSpace(row)
	return strings.HasPrefix(row, "#") && !spreadsheetError.MatchString(row)
}
