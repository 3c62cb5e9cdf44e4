package calltrace

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"
)

func readAll(in io.Reader, o Options) (calls []Call, warnings string, err error) {
	o.Warn = func(s string) { warnings += s + "\n" }
	r, err := NewReader("calls.csv", in, o)
	for err == nil {
		var c Call
		if c, err = r.Next(); err == nil {
			calls = append(calls, c)
		}
	}
	if err == io.EOF {
		err = nil
	}
	return calls, warnings, err
}

func TestTraceIsReadToTheNanosecond(t *testing.T) {
	calls, warnings, err := readAll(iotest.OneByteReader(strings.NewReader("\ufeffTime,Cost\r\n\n"+
		"0\n0.000000001,0\r\n 0.1 , -7 \n00.10,\n\"1.5\",\"2305843009213693952\"\n"+
		"4102444800.999999999\n2100-01-01T05:30:01.123456789+05:30,3\n2100-01-01T00:00:02Z")), Options{})
	var got [][3]int64
	for _, c := range calls {
		got = append(got, [3]int64{int64(c.Line), c.At, c.Cost})
	}
	want := [][3]int64{
		{3, 0, 1}, {4, 1, 0}, {5, 1e8, -7}, {6, 1e8, 1}, {7, 15e8, 1 << 61},
		{8, 4102444800999999999, 1}, {9, 4102444801123456789, 3}, {10, 4102444802e9, 1},
	}
	if err != nil || warnings != "" || !reflect.DeepEqual(got, want) {
		t.Errorf("got  %v, %v, %s\nwant %v", got, err, warnings, want)
	}
}

const logLine = `192.0.2.1 - ann [01/Jan/1970:01:00:07 +0100] "GET /a?q=\"x\" HTTP/1.1" 200 612`

func TestFormatsAndColumns(t *testing.T) {
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	fmt.Fprint(w, "1,2\n")
	w.Close()
	for _, tc := range []struct {
		text    string
		opts    Options
		want    string // time/cost/key of each call
		warning string // "": none
	}{
		{"timestamp,user_id\n1,42\n2,1007", Options{}, "1s/1/42 2s/1/1007", `each "user_id" separately`},
		{"timestamp,user_id\n1,42", Options{Key: None}, "1s/1/", "each call costs 1"},
		{"timestamp,user_id\n1,42", Options{Cost: "User ID"}, "1s/42/", ""},
		{"when,size\n1,42", Options{}, "1s/42/", `unrecognised column "size"`},
		{"when,size\n1,42", Options{Cost: None}, "1s/1/", ""},
		{"time\n1,42", Options{}, "1s/42/", ""},
		{"time,status,key\n1,200,a", Options{}, "1s/1/a", `["status"]`},
		{"time,cost,cost\n1,2,3", Options{}, "1s/2/", "several columns"},
		{"key,tokens,ts\n#a,2.0,1", Options{}, "1s/2/#a", `"tokens" as the cost`},
		{"time,key\n1,", Options{}, "1s/1/", "line 2 has no key"},
		{"a,x,1,5", Options{Key: "1", Time: "3", Cost: "4"}, "1s/5/a", ""},
		{"time\n46095.5", Options{}, "12h48m15.5s/1/", "--time-unit day"},
		{"time\n1\n46095.5", Options{}, "1s/1/ 12h48m15.5s/1/", ""},
		{"time\n25569.25\n25570.41667", Options{Unit: "day"}, "6h0m0s/1/ 34h0m0.288s/1/", "as UTC"},
		{"time\n25569.25", Options{Unit: "day", Zone: time.FixedZone("", 3600)}, "5h0m0s/1/", ""},
		{"time_ms\n0\n100", Options{}, "0s/1/ 100ms/1/", ""},
		{"# Time (µs),cost\n1.5,2", Options{}, "1.5µs/2/", ""},
		{"elapsedMillis\n100", Options{}, "100ms/1/", ""},
		{"items\n1", Options{}, "1s/1/", ""},
		{"time_ms\n100", Options{Unit: "ns"}, "100ns/1/", ""},
		{"5E-01,2.000e+00", Options{}, "500ms/2/", ""},
		{"time_ms\n1.8E+12", Options{}, "500000h0m0s/1/", "rounded"},
		{"0.7999999999999999", Options{}, "800ms/1/", ""},
		{"Date,Time\n1970-01-02,1:00", Options{}, "25h0m0s/1/", "as UTC"},
		{"1970-01-01 02:00", Options{Zone: time.FixedZone("", 3600)}, "1h0m0s/1/", ""},
		{"02/01/1970 00:00Z", Options{DateOrder: "dmy"}, "24h0m0s/1/", ""},
		{"time\tcost\tkey\n1\t\ta,b", Options{}, "1s/1/a,b", ""},
		{"1,\t2\n \"2\" , \"3\" ", Options{}, "1s/2/ 2s/3/", ""},
		{"sep=;\rtime;cost;\r1,500;2;\r;;\r", Options{}, "1.5s/2/", ""},
		{"Report\n\ntime|cost\n1|2\n# more\ntime|cost\n2|3", Options{}, "1s/2/ 2s/3/", "header on line 3"},
		{"time,key\n1,\"a,\"\"\nb\"\n2,c", Options{}, "1s/1/a,\"\nb 2s/1/c", ""},
		{"\xff\xfe1\x00,\x002\x00", Options{}, "1s/2/", ""},
		{zipped.String(), Options{}, "1s/2/", ""},
		{"2,1\n3,2\n2,3\n2,4\n1,5", Options{Reorder: 4}, "1s/5/ 2s/1/ 2s/3/ 2s/4/ 3s/2/", "out of order: 3"},
		{"2,1\n2,2\n1,3\n2,4", Options{Reorder: 2}, "1s/3/ 2s/1/ 2s/2/ 2s/4/", "out of order: 1"},
		{logLine + ` "-" "Mozilla/5.0 (a, b; c)" 0.003`, Options{}, "7s/1/192.0.2.1", `each "ip"`},
		{logLine + "\n1,2", Options{}, "7s/1/192.0.2.1", "not requests: 1; the first is line 2"},
		{"example.com:443 " + logLine, Options{Key: "ip"}, "7s/1/192.0.2.1", ""},
		{"2001:db8::1, " + logLine, Options{Key: "ip"}, "7s/1/2001:db8::/64", ""},
		{logLine + "\n" + strings.Replace(logLine, "612", "-", 1), Options{Key: "path", Cost: "bytes"}, "7s/612//a 7s/0//a", ""},
		{`{"ts":1e0,"key":9007199254740993}` + "\n" + `{"cost":3,"key":"b","ts":"2"}`, Options{}, "1s/1/9007199254740993 2s/3/b", ""},
		{`{"timeMs":5,"usage":{"n":7}}`, Options{Cost: "usage.n"}, "5ms/7/", ""},
	} {
		calls, warnings, err := readAll(strings.NewReader(tc.text), tc.opts)
		var got []string
		for _, c := range calls {
			got = append(got, fmt.Sprintf("%v/%d/%s", time.Duration(c.At), c.Cost, c.Key))
		}
		if err != nil || strings.Join(got, " ") != tc.want || !strings.Contains(warnings, tc.warning) || tc.warning == "" && warnings != "" {
			t.Errorf("%q: %q, %v, %q; want %q, %q", tc.text, got, err, warnings, tc.want, tc.warning)
		}
	}
}

func TestTimeFormats(t *testing.T) {
	for _, text := range []string{
		"1772618400", "1772618400000", "1772618400000000", "1772618400000000000",
		"2026-03-04T10:00:00", "2026-03-04 10:00:00", "2026-03-04t10:00:00z", "2026-03-04 10:00:00,000", "2026/03/04 10:00",
		"2026-03-04 11:00:00+01", "2026-03-04T15:30:00.000+0530", "2026-03-04 05:00:00 -0500 EST", "2026-03-04 10:00:00 UTC",
		"20260304T100000Z", "[04/Mar/2026:10:00:00 +0000]", "Wed, 04 Mar 2026 10:00:00 GMT", "March 4, 2026 1:00 pm +03:00",
		"3/4/2026 10:00:00 AM",
	} {
		calls, _, err := readAll(strings.NewReader(`"`+text+`"`), Options{DateOrder: "mdy"})
		if err != nil || len(calls) != 1 || calls[0].At != 1772618400e9 {
			t.Errorf("%s: %v, %v", text, calls, err)
		}
	}
}

func checkRefused(t *testing.T, text string, o Options, want string) {
	t.Helper()
	if calls, _, err := readAll(strings.NewReader(text), o); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "\n") {
		t.Errorf("%.40q: %v, %v; want %s", text, calls, err, want)
	}
}

func TestBadTracesAreRefusedWithTheirLine(t *testing.T) {
	for want, texts := range map[string][]string{
		errFormat.Error(): {
			"-1", "+1", ".5", "5.", "1e999", "#DIV/0!,2", "1\n#N/A", "1 2", "1.2.3", "0x10", "١", "\x00", "NaN1", "time\ncost", "now,1", "12:00",
			"2026-02-29T00:00:00Z", "2026-03-04 10:00:00 CST",
		},
		errRange.Error():         {"4611686019", "99999999999999999999999", "1969-12-31T23:59:59Z", "9999-12-31T23:59:59Z", "20260304100000"},
		"not a whole number":     {"1,x", "1,1.5", "1,2.000"},
		"at most 2^61":           {"1,2305843009213693953", "1,-2305843009213693953", "1,99999999999999999999"},
		":1: 3 fields":           {"1,2,3"},
		":2: 3 fields":           {"time,cost\n1,2,3"},
		`:2: time "" is missing`: {"time,cost\n,1", `{"ts":1}` + "\n{}"},
		":2: the line is longer": {"1\n" + strings.Repeat(" ", MaxRow+3)},
		":2: the key is longer":  {"time,key\n1," + strings.Repeat("k", MaxValue+1)},
		":2: a quoted field":     {"time,key\n1,\"a\n2,b"},
		"one JSON object":        {"{", `{"ts":1}{"ts":2}`},
		"JSON array":             {`[{"ts":1}]`},
		"--time-column":          {"id,when,user\n1,2,3", "user,when\n1,2", `{"when":1}`},
		"--time-unit":            {"1772618400000\n1772618401"},
		"--date-order":           {"03/04/2026 10:00"},
		"ambiguous":              {`"1,500"`},
		"save it as CSV":         {"PK\x03\x04"},
	} {
		for _, text := range texts {
			checkRefused(t, text, Options{}, want)
		}
	}
	checkRefused(t, "1\n2\n1.999999999", Options{}, "calls.csv:3: time 1.999999999 is before the one of line 2")
	checkRefused(t, "2\n3\n4\n1", Options{Reorder: 2}, "more than 2 rows late")
	for _, text := range []string{"1", "time,user\n1,a", `{"ts":1}`, logLine} {
		checkRefused(t, text, Options{Key: "usr"}, `--key-column "usr"`)
	}
	for _, o := range []Options{{Unit: "h"}, {DateOrder: "x"}, {Reorder: -1}, {Hops: -1}, {Hops: MaxHops + 1}, {Reorder: MaxReorder + 1}} {
		checkRefused(t, "1", o, "must be")
	}
}

func TestErrorsOfTheFileItselfAreKept(t *testing.T) {
	broken := errors.New("input/output error")
	calls, _, err := readAll(io.MultiReader(strings.NewReader("1\n2\n"), iotest.ErrReader(broken)), Options{Reorder: 9})
	if len(calls) != 2 || !errors.Is(err, broken) {
		t.Errorf("got %v, %v", calls, err)
	}
}

func TestReadAheadIsBounded(t *testing.T) {
	in := strings.NewReader(strings.Repeat("1\n", 1<<20))
	r, err := NewReader("x", in, Options{Reorder: 100})
	if err == nil {
		_, err = r.Next()
	}
	if read := in.Size() - int64(in.Len()); err != nil || read > 64<<10 {
		t.Errorf("read %d bytes for one call: %v", read, err)
	}
}

// Any input gives ordered calls within the limits, or an error that names the file. The
// calls read back the same from the plainest format.
func FuzzTrace(f *testing.F) {
	for _, seed := range []string{
		"time,cost\n0,1\n0.5,-2\n", "2026-01-01T00:00:00Z,3\r\n2026-01-01 00:00:00.000000001", "1\n0", "\ufeff1,", "\"1\",\"\"", ",", "1,1,1",
		"4611686017.9999999999,2305843009213693952", logLine, `{"ts":1,"a":{"key":2}}`, "x\ndate;time;key\n1.2.2026;1:00 PM;\"a\nb\"",
	} {
		f.Add(seed)
	}
	for _, log := range proxyLogs {
		f.Add(log.text)
		f.Add(wrappers["json-file"](log.text))
	}
	f.Fuzz(func(t *testing.T, text string) {
		calls, _, err := readAll(strings.NewReader(text), Options{Reorder: 2})
		if err != nil && !strings.HasPrefix(err.Error(), "calls.csv:") {
			t.Fatalf("an error without the file: %v", err)
		}
		var plain strings.Builder
		last := int64(0)
		for _, c := range calls {
			if c.At < last || c.At >= 1<<62 || c.Cost > MaxCost || c.Cost < -MaxCost {
				t.Fatalf("call %+v after one at %d", c, last)
			}
			last = c.At
			fmt.Fprintf(&plain, "%d.%09d,%d\n", c.At/1e9, c.At%1e9, c.Cost)
		}
		again, _, err := readAll(strings.NewReader(plain.String()), Options{})
		if err != nil || !slices.EqualFunc(calls, again, func(a, b Call) bool { return a.At == b.At && a.Cost == b.Cost }) {
			t.Fatalf("%v became %v, %v", calls, again, err)
		}
	})
}
