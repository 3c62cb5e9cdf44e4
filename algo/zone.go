package algo

import (
	"archive/zip"
	"bytes"
	_ "embed"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"sync"
	"time"
)

// zoneArchive is the IANA Time Zone Database; see zoneinfo/README.md. time.LoadLocation
// is not used because it prefers the host's files, which differ between nodes.
//
//go:embed zoneinfo/zoneinfo.zip
var zoneArchive string

// maxZone is the longest name of a time zone, so that the identity fits into a record.
const maxZone = 64

type zoneIndex struct {
	version string
	load    map[string]func() (*time.Location, error) // by lower-case name
}

var zoneDB = sync.OnceValue(func() zoneIndex {
	archive, err := zip.NewReader(strings.NewReader(zoneArchive), int64(len(zoneArchive)))
	if err != nil {
		panic("algo: embedded zone data: " + err.Error())
	}
	db := zoneIndex{archive.Comment, map[string]func() (*time.Location, error){}}
	for _, f := range archive.File {
		db.load[strings.ToLower(f.Name)] = sync.OnceValues(func() (*time.Location, error) {
			data, err := fs.ReadFile(archive, f.Name)
			if err != nil {
				return nil, err
			}
			return time.LoadLocationFromTZData(f.Name, data)
		})
	}
	return db
})

// ZoneData returns the release of the embedded time zone database, such as "2026a".
func ZoneData() string { return zoneDB().version }

// LoadZone returns a zone from the embedded database. The result's String is the canonical
// name: case, redundant slashes and the directories posix/ and right/ are ignored. An
// alias such as Asia/Calcutta keeps its own name, because stored records carry it.
func LoadZone(name string) (*time.Location, error) {
	key := path.Clean(strings.ToLower(name))
	key = strings.TrimPrefix(strings.TrimPrefix(key, "posix/"), "right/")
	load := zoneDB().load[key]
	if load == nil || len(name) > maxZone || strings.Contains(name, "..") {
		return nil, fmt.Errorf("unknown time zone %q, use a name like UTC or Asia/Dhaka", name)
	}
	return load()
}

// Respells reports whether ident is the identity of l with an irregular spelling of its
// zone, such as Europe//Berlin. Release 0.1.0 stored zone names as they were written.
func (l *Limit) Respells(ident []byte) bool {
	if !l.Dated() {
		return false
	}
	zone, ok := bytes.CutPrefix(ident, l.ident[:len(l.ident)-len(l.calendar.zone)])
	if !ok || string(zone) == l.calendar.zone {
		return false
	}
	loc, err := LoadZone(string(zone))
	return err == nil && loc.String() == l.calendar.zone
}

// CalendarEnd returns the end of the calendar window that contains date (both in ns since
// 1970) for a stored record identity. It returns false if ident is not that of a calendar
// record, is that of a billing cycle, or names a zone that [LoadZone] refuses; no call can reach such a record.
func CalendarEnd(ident []byte, date int64) (end int64, ok bool) {
	if len(ident) < 2 || Algorithm(ident[0]) != Fixed || ident[1] != 0 {
		return 0, false
	}
	c := readCalendar(ident[2:])
	if c == nil || c.day > 0 {
		return 0, false
	}
	var err error
	if c.loc, err = LoadZone(c.zone); err != nil {
		return 0, false
	}
	return c.window(date).end, true
}
