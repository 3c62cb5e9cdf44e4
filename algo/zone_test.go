package algo_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"limitd/algo"
)

// dailyIdent, followed by a zone name, is the stored identity of fixed:N/day.
const dailyIdent = "\x05\x00\x01\x01\x00"

func TestEverySpellingOfAReleasedZoneNamesItsRecord(t *testing.T) {
	list, err := os.ReadFile("testdata/zones.txt")
	names := strings.Fields(string(list))
	if err != nil || len(names) < 598 {
		t.Fatalf("%d names, %v", len(names), err)
	}
	for _, name := range names {
		for _, s := range []string{name, strings.ToLower(name), strings.ToUpper(name), strings.ReplaceAll(name, "/", "//"), "./" + name, "posix/" + name} {
			l := mustParse(t, "fixed:1/day,tz="+s)
			if string(l.Ident()) != dailyIdent+name || l.String() != strings.TrimSuffix("fixed:1/day,tz="+name, ",tz=UTC") {
				t.Errorf("%s is %s, record %q", s, l, l.Ident())
			}
		}
	}
	if !regexp.MustCompile(`^20\d\d[a-z]$`).MatchString(algo.ZoneData()) {
		t.Errorf("zone data version %q", algo.ZoneData())
	}
}

func TestHostZoneNamesAreRefused(t *testing.T) {
	for _, name := range []string{"./localtime", "local", "posixrules", "posix/localtime", "tzdata.zi", "/UTC", "Europe/../UTC", ".", "posix/"} {
		if l, err := algo.Parse("fixed:1/day,tz=" + name); err == nil {
			t.Errorf("%s was read as %s", name, l)
		}
	}
}

// Go reads $ZONEINFO once per process, so the check runs in a child.
func TestHostZoneDataIsIgnored(t *testing.T) {
	const child = "LIMITD_TEST_FALSE_ZONE"
	if os.Getenv(child) != "" {
		if host, err := time.LoadLocation("Japan"); err != nil || time.Unix(0, 0).In(host).Hour() != 0 {
			t.Fatalf("the false zone is not in effect: %v", err)
		}
		if _, end, _ := mustParse(t, "fixed:1/day,tz=Japan").CalendarWindow(0); end != int64(15*time.Hour) {
			t.Fatalf("the day ends at %v UTC, want 15h", time.Duration(end))
		}
		return
	}
	dir := t.TempDir()
	utc := "TZif" + strings.Repeat("\x00", 35) + "\x01\x00\x00\x00\x04" + strings.Repeat("\x00", 6) + "UTC\x00"
	if err := os.WriteFile(filepath.Join(dir, "Japan"), []byte(utc), 0o600); err != nil {
		t.Fatal(err)
	}
	argv := append(strings.Fields(os.Getenv("LIMITD_TEST_EMULATOR")), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), child+"=1", "ZONEINFO="+dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

func TestCalendarEnd(t *testing.T) {
	date := time.Date(2026, 3, 29, 12, 0, 0, 0, time.UTC).UnixNano()
	ident := func(text string) string { return string(mustParse(t, text).Ident()) }
	for _, c := range []struct{ ident, want string }{
		{ident("fixed:1/day,tz=Europe/Berlin"), "2026-03-29 22:00:00"},
		{dailyIdent + "Europe//Berlin", "2026-03-29 22:00:00"},
		{ident("fixed:1/week,start=wed,hour=9"), "2026-04-01 09:00:00"},
		{dailyIdent + "./localtime", ""}, {dailyIdent, ""}, {ident("fixed:1/1d"), ""}, {"\x01", ""}, {"", ""},
	} {
		got := ""
		if end, ok := algo.CalendarEnd([]byte(c.ident), date); ok {
			got = time.Unix(0, end).UTC().Format(time.DateTime)
		}
		if got != c.want {
			t.Errorf("%q: got %q, want %q", c.ident, got, c.want)
		}
	}
}
