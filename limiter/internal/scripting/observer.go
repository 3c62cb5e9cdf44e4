package scripting

import (
	"strings"
	"time"
	"unicode"

	"limitd/limiter/internal/call"
)

// Observer is told what scripts do, for statistics.
type Observer interface {
	// Ran follows each run of a script.
	Ran(sha []byte, excerpt string, took time.Duration, failed bool)
	// Decided follows a CL.THROTTLE or an RL.TAKE in a script.
	Decided(*call.Call)
}

const excerptBytes = 200

// excerptOf returns the beginning of a script as one printable line, by which a reader can recognise it.
func excerptOf(source []byte) string {
	isBlank := func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }
	text := strings.ToValidUTF8(string(source[:min(len(source), excerptBytes)]), " ")
	return strings.Join(strings.FieldsFunc(text, isBlank), " ")
}
