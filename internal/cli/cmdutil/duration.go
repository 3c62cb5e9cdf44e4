package cmdutil

import (
	"fmt"
	"regexp"
	"strconv"
	"time"
)

var durationUnits = []struct {
	name string
	ms   int64
}{{"d", 86_400_000}, {"h", 3_600_000}, {"min", 60_000}, {"s", 1000}}

// Readable writes milliseconds as 1.25 s, 30 min or 6 d 12 h. From a minute on it keeps two
// units and rounds up, so that a caller who waits that long is not early.
func Readable(ms int64) string {
	for i, large := range durationUnits[:len(durationUnits)-1] {
		if ms < large.ms {
			continue
		}
		small := durationUnits[i+1]
		if rest := ms % small.ms; rest > 0 {
			return Readable(ms - rest + small.ms) // this may reach the next unit
		}
		if ms%large.ms == 0 {
			return fmt.Sprintf("%d %s", ms/large.ms, large.name)
		}
		return fmt.Sprintf("%d %s %d %s", ms/large.ms, large.name, ms%large.ms/small.ms, small.name)
	}
	return strconv.FormatFloat(float64(ms)/1000, 'f', -1, 64) + " s"
}

var goDuration = regexp.MustCompile(` (\d+h)?(\d+m)?\d+s\b`)

// ReadableNote rewrites the durations in a note of RL.EXPLAIN, such as 168h0m0s.
func ReadableNote(note string) string {
	return goDuration.ReplaceAllStringFunc(note, func(text string) string {
		d, err := time.ParseDuration(text[1:])
		if err != nil {
			return text
		}
		return " " + Readable(d.Milliseconds())
	})
}
