package record

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"limitd/algo"
	"limitd/internal/policy"
)

// The files in testdata hold the records that the engine's TestStoredRecordsAreTheGoldenOnes stores.
// 0.3.0 wrote that of level 4. The values here are those of that test's calls.

const (
	second = int64(time.Second)
	hour   = int64(time.Hour)
	day    = 24 * hour
	app    = 0x4b4747aedcce72a1 // the owner
)

// at is the time of the n-th call.
func at(n int64) int64 { return 1_700_000_000*second + n*second }

func date(y int, m time.Month, d int) int64 {
	return time.Date(y, m, d, 0, 0, 0, 0, time.UTC).UnixNano()
}

func parse(text []byte) (algo.Limit, error) {
	if l, known := parsed[string(text)]; known { // one value for each, so that they compare as equal
		return l, nil
	}
	l, err := algo.Parse(string(text))
	if err == nil && len(parsed) < 100 {
		parsed[string(text)] = l
	}
	return l, err
}

var parsed = map[string]algo.Limit{}

func limit(text string) algo.Limit {
	l, _ := parse([]byte(text))
	return l
}

func unhex(s string) []byte {
	b, _ := hex.DecodeString(s)
	return b
}

func digest(s string) [16]byte { return [16]byte(unhex(s)) }

// codec makes the decoders alike. It returns the record, and the record encoded again.
type codec func([]byte) (any, []byte, error)

func codecOf[T any, P interface {
	*T
	Append([]byte) []byte
}](decode func([]byte) (T, error)) codec {
	return func(b []byte) (any, []byte, error) {
		v, err := decode(b)
		if err != nil {
			return nil, nil, err
		}
		return v, P(&v).Append(nil), nil
	}
}

var codecs = map[string]codec{
	"Ban": codecOf(DecodeBan), "BanScope": codecOf(DecodeBanScope), "BanShapes": codecOf(DecodeBanShapes), "Charge": codecOf(DecodeCharge),
	"DocumentHead": codecOf(DecodeDocumentHead), "Event": codecOf(DecodeEvent), "Feed": codecOf(DecodeFeed),
	"Grant": codecOf(DecodeGrant), "Held": codecOf(DecodeHeld), "Level": codecOf(DecodeLevel), "Outcomes": codecOf(DecodeOutcomes),
	"Override": codecOf(DecodeOverride), "Penalty": codecOf(DecodePenalty), "Profile": codecOf(DecodeProfile), "Receipt": codecOf(DecodeReceipt),
	"Purges": codecOf(DecodePurges), "Signal": codecOf(DecodeSignal), "Total": codecOf(DecodeTotal), "UsedID": codecOf(DecodeUsedID),
	"Library": codecOf(DecodeLibrary), "Libraries": codecOf(DecodeLibraries), "Callable": codecOf(DecodeCallable),
	"Check":  codecOf(func(b []byte) (Check, error) { return DecodeCheck(b, parse) }),
	"Excess": codecOf(func(b []byte) (Excess, error) { return DecodeExcess(b, parse) }),
	"Hold":   codecOf(func(b []byte) (Hold, error) { return DecodeHold(b, parse) }),
}

// golden returns the states in a file by namespace, key and subkey.
func golden(t testing.TB, level int) map[string][]byte {
	text, err := os.ReadFile(fmt.Sprintf("testdata/level%d.txt", level))
	if err != nil {
		t.Fatal(err)
	}
	all := map[string][]byte{}
	for line := range strings.Lines(string(text)) {
		end := strings.LastIndexByte(line, ' ')
		all[line[:end]] = unhex(strings.TrimSpace(line[end:]))
	}
	return all
}

type stored struct {
	ns     uint8
	key    string
	subkey []byte
	want   any
}

func (s stored) check(t *testing.T, states map[string][]byte) {
	name := fmt.Sprintf("%03d %s %x", s.ns, strconv.QuoteToASCII(s.key), s.subkey)
	state, found := states[name]
	if !found {
		t.Errorf("there is no record %s", name)
		return
	}
	decode := codecs[reflect.TypeOf(s.want).Name()]
	got, again, err := decode(state)
	if err != nil || fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", s.want) || !bytes.Equal(again, state) {
		t.Errorf("%s: %v\n got %+v\nwant %+v\nencoded again as %x", name, err, got, s.want, again)
	}
	if _, _, err := decode(nil); len(state) > 1 && err == nil && reflect.TypeOf(s.want).Kind() == reflect.Struct && s.ns != OverrideSpace {
		t.Errorf("%s: an empty record was read", name)
	}
}

func TestRecordsOfRelease030(t *testing.T) {
	const (
		ann, failed = "\x01p\x05quota\x04user\x03ann", "\x01p\x05login\x02ip\t192.0.2.1"
		open, red   = "\x01p\x05login\x02ip\t192.0.2.2", "\x01p\x03llm\x04team\x03red"
	)
	year, permits := limit("fixed:100/year,month=4,day=6"), limit("concurrent:3")
	banned := BanScope{Policy: []byte("p"), Range: netip.MustParsePrefix("198.51.100.0/24")}
	login := policy.Terms{
		Charge: policy.ChargeFailure, Cost: 1, ResetOnSuccess: true, Block: []int64{60 * second, 300 * second}, Gaps: []int64{2 * second},
		Forget: 3 * hour, Ratio: policy.Ratio{Window: 300 * second},
	}
	states := golden(t, 4)
	for _, s := range []stored{
		{TotalSpace, ann, Period{Kind: OfTotal, End: date(2024, 4, 6), Limit: year.Ident()}.Append(nil), Total{
			Start: date(2023, 4, 6), End: date(2024, 4, 6), Units: 120, Credits: 20, Notified: 80, Limit: year.String(), Legacy: true,
		}},
		{CreditSpace, ann, GrantSubkey("inv-1"), Grant{
			Units: 50, Left: 30, At: at(2), Until: at(2) + 90*day, Period: date(2024, 4, 6), Spent: 20, User: []byte("ops"), Note: []byte("bought"),
		}},
		{CreditSpace, string(UsedIDKey([]byte(ann), "inv-1")), GrantIDSubkey, UsedID{Digest: digest("b92543e9e8706140e37ff771cc309aee")}},
		{CreditSpace, string(UsedIDKey([]byte(ann), "inv-2")), GrantIDSubkey, UsedID{Digest: digest("d5b178ad12e8102f4c64236c04dab69c"), Revoked: true}},
		{PolicySpace, ann, ProfileSubkey, Profile{Tier: []byte("pro"), Month: time.April, Day: 6}},
		{EventSpace, "", EventSubkey, Feed{Last: 9, Rings: [Classes]Ring{{Written: 7}, {Written: 1}, {Written: 1}}}},
		{EventSpace, string(EventKey(0, 1)), EventSubkey, Event{
			ID: 2, At: at(2), Value: 50, Type: []byte("credit"), Policy: []byte("p"), Rule: []byte("quota"), Key: []byte("user=ann"),
			Detail: []byte("50 units, ID inv-1, for 90d"), User: []byte("ops"), Note: []byte("bought"),
		}},
		{PolicySpace, failed, BlockSubkey, Penalty{Count: 1, Until: at(8) + 60*second}},
		{PolicySpace, failed, GapSubkey, Penalty{Count: 1, Until: at(8) + 2*second}},
		{PolicySpace, failed, RatioSubkey, Outcomes{{Expiry: at(8) + 330*second, Total: 1, Failed: 1}}},
		{0, "k", permits.HeldIdent(), Held{Epoch: 0x5bf9609102d35cb4, Tail: Spans(nil).Add(Span{Until: at(18) + hour, Units: 2, Holds: 1})}},
		{PolicySpace + HoldSpace, "failed", HoldSubkey(app), Hold{Settled: true}},
		{PolicySpace + HoldSpace, "open", HoldSubkey(app), Hold{
			Legacy: true, Digest: digest("637762bca3377c27dab4cb51232d9156"), Until: at(9) + hour,
			Answer: unhex("80e8d8e989c0ce972f0200010200000000028080c58bc6d1010005056c6f67696e0000"), Policy: []byte("p"), ID: []byte("check-3"),
			Claims: []Claim{
				{Terms: login, Key: []byte(open), Units: 1, Limits: []HeldLimit{{Limit: limit("log:1/1h"), Units: 1, Epoch: 0x4c06190970c3e5f7}}},
				{
					Terms: policy.Terms{Charge: policy.ChargeCommit, Cost: -1, CostAttribute: "tokens", Forget: day}, Key: []byte(red), Units: 33, Optional: true,
					Limits: []HeldLimit{{Limit: limit("fixed:900/day"), Units: 33, Epoch: 0x0eb8c7469898d146}},
				},
			},
		}},
		{IDSpace, "check-2", IDSubkey(app), Check{
			Digest: digest("e89938790301398eb19f60e1427c8efb"),
			Answer: append(unhex("8098acf6fabfce972f0200010200000000028080c58bc6d1010005056c6f67696e0000"), HoldCommitted),
		}},
		{IDSpace, "take-1", IDSubkey(app), Charge{Digest: digest("5b7871768333cc9aa9b7bfa2544fab9e"), At: at(15), Parts: []Charged{{
			Place: 0x4776d37544a46349, Cost: 3, Refunded: true, Returned: 2,
			Receipt: algo.Receipt{Mark: algo.Mark{Tag: 0x0152f363d2238a75, End: 5}, At: at(15), Until: at(15) + hour/2, Interval: hour / 10},
			Verdict: algo.Verdict{Allowed: true, Limit: 10, Remaining: 5, ResetAfter: hour / 2},
		}}}},
		{IDSpace, "a", IDSubkey(app), Charge{Leased: 7, Valid: second, Digest: digest("0e5c73d02b1f69354d85efef9998efe4"), At: at(17), Parts: []Charged{{
			Place: 0xff9e1948b2520a5a, Cost: 7, Receipt: algo.Receipt{Mark: algo.Mark{Tag: 0x3dc1e6d747ee169f}, At: at(17), Until: at(17) + hour},
			Verdict: algo.Verdict{Allowed: true, Limit: 10, Remaining: 3, ResetAfter: hour},
		}}}},
		{BanSpace, "\x02ip\x02\x18\xc63d", banned.Append(nil), Ban{Text: []byte("ip=198.51.100.0/24"), At: at(10), User: []byte("ops"), Note: []byte("abuse")}},
		{BanSpace, "", ShapesSubkey, BanShapes{Changed: at(11), Shapes: []BanShape{
			{Shape: policy.Shape{Name: "ip", Kind: 2, Bits: 24}, Until: at(10) + hour}, {Shape: policy.Shape{Name: "phone", Kind: 3, Region: "BD"}, Permanent: 1},
		}}},
		{OverrideSpace, "\x01p\x03llm\x04team\x04blue", OverrideSubkey(0x784a415d33ab4a81), Override{
			Limits: []byte("fixed:70/day;9/1s"), Noted: true, User: []byte("ops"), Note: []byte("trial"),
		}},
		{SystemSpace, "\x01p\x03sms", LevelSubkey, Level{Written: 50, Level: policy.Level{Limit: 60, Due: at(12) + 10*second}}},
		{SystemSpace, "backend", SignalSubkey, Signal{Load: 250_000, At: at(12)}},
		{SystemSpace, "\b", ReceiptSubkey, Receipt{Run: 0x0102030405060708, Round: 300}},
		{SystemSpace, string(DocumentKey), HeadSubkey, DocumentHead{
			Version: 1, Sum: [32]byte(unhex("262b28d13cf44f73296b4c4e7d28d7c9bf665c09c5167d0ff8ace9e0350e5ced")),
		}},
	} {
		s.check(t, states)
	}
	if got, err := DecodeBanScope(banned.Append(nil)); err != nil || !reflect.DeepEqual(got, banned) {
		t.Errorf("the scope of the ban is %+v: %v", got, err)
	}
}

func TestRecordsOfLevel5(t *testing.T) {
	const ann, bob, tag = "\x01p\x01q\x04user\x03ann", "\x01p\x01q\x04user\x03bob", 0x596becec37392cc8
	month := limit("fixed:10/month,day=6")
	period := Period{Kind: OfTotal, End: date(2023, 12, 6), Limit: month.Ident()}
	last := Period{Kind: OfLastPeriod, End: period.End, Limit: period.Limit}
	overrun := algo.Receipt{Mark: algo.Mark{Tag: tag, End: 14}, At: at(5), Until: period.End + month.Lingers()}
	states := golden(t, 5)
	total, _ := DecodeTotal(states[fmt.Sprintf("251 %+q %x", ann, period.Append(nil))])
	check, _ := DecodeCheck(states[fmt.Sprintf("016 %q %x", "check-2", IDSubkey(app))], parse)
	excess, _ := DecodeExcess(states[fmt.Sprintf("048 %+q %x", ann, ExcessSubkey)], parse)
	if total.Epoch == 0 || excess.Epoch == 0 || total.Epoch == excess.Epoch {
		t.Errorf("the epochs are %x and %x", total.Epoch, excess.Epoch)
	}
	for _, s := range []stored{
		{TotalSpace, ann, period.Append(nil), Total{Start: date(2023, 11, 6), End: period.End, Units: 18, Credits: 5, Limit: month.String(), Epoch: total.Epoch}},
		{TotalSpace, bob, period.Append(nil), Total{Start: date(2023, 11, 6), End: period.End, Units: 3, Limit: month.String(), Unlimited: true}},
		{TotalSpace, bob, last.Append(nil), Total{Start: date(2023, 11, 6), End: period.End, Limit: month.String()}},
		{TotalSpace, bob, LastingProfileSubkey, Profile{Month: time.January, Day: 6}},
		{TotalSpace, string(UsedIDKey([]byte(ann), "ticket-1")), Period{Kind: OfAdjustment, End: period.End}.Append(nil), UsedID{Digest: digest("36077e1b88c28976afc94158fc57d6af")}},
		{PolicySpace, ann, ExcessSubkey, Excess{Epoch: excess.Epoch, Calls: []Overrun{{At: at(5), Period: period.End, Until: period.End, Units: 4, Counters: []Counted{{Limit: month, Receipt: overrun}}, Totals: []Period{period}}}}},
		{IDSpace, "check-2", IDSubkey(app), Check{Digest: digest("24a640eab770b1fbe5fedc8a70698637"), Refundable: true, Answer: check.Answer, Spent: []Spent{{
			Key: []byte(ann), Units: 7, Grants: []Paid{{ID: "inv-1", Units: 3}}, CreditPeriod: period.End, ExcessEpoch: excess.Epoch, Overran: true,
			Counters: []Counted{{Limit: month, Credited: true, Units: 4, Receipt: overrun}},
			TotalKey: []byte(ann), Totals: []Posted{{Period: period, Epoch: total.Epoch, Units: 7}},
		}}}},
		{PolicySpace + HoldSpace, "over", HoldSubkey(app), Hold{Settled: true, Digest: check.Digest, ID: []byte("check-2")}},
		{PolicySpace + HoldSpace, "open", HoldSubkey(app), Hold{
			Digest: digest("3876d834abd5cbfd1f51566aaf1c5b3e"), Until: at(9) + hour, Answer: unhex("80e8d8e989c0ce972f020001010100000000000005000000"), Policy: []byte("p"),
			Claims: []Claim{{
				Terms: policy.Terms{Charge: policy.ChargeCommit, Cost: -1, Forget: day}, Key: []byte(bob), Units: 4,
				Limits: []HeldLimit{{Limit: month, Units: 4, Epoch: 0x4c06190970c3e5f7, Counting: true}},
				Bill:   Bill{Key: []byte(bob), Keep: 9 * day, Periods: []BilledLimit{{Limit: month, Unlimited: true}}},
				Origin: Origin{Rule: "q", Profile: Profile{Month: 1, Day: 6}},
			}},
		}},
	} {
		s.check(t, states)
	}
}

// These have fields that the golden files leave at 0 or alike.
func TestLayoutsByHand(t *testing.T) {
	month := limit("fixed:9/month")
	for _, c := range []struct {
		want  any
		bytes string
	}{
		{Feed{Last: 1, Rings: [Classes]Ring{{Written: 2, Dropped: 3}, {Written: 4, Dropped: 5}, {Written: 6, Dropped: 7}}}, "\x02\x04\x06\x08\x0a\x0c\x0e"},
		{Event{ID: 1, At: 2, Offset: 3, Value: 4}, "\x02\x04\x06\x08\x00\x00\x00\x00\x00\x00\x00"},
		{Outcomes{{Expiry: 1, Total: 3, Failed: 2}}, "\x02\x06\x04"},
		{Total{Start: 1, End: 2, MarksOnly: true, Epoch: 7}, "\x02\x04\x00\x00\x00\x00\x00\x01\x00\x07"},
		{Total{Start: 1, End: 2, Notified: 3, NotifiedOf: 64}, "\x02\x04\x00\x00\x06\x00\x00\x00\x00\x00\x80\x01"},
		{Hold{Charges: true, Digest: [16]byte([]byte("0123456789abcdef")), Until: 1, Answer: []byte("a"), Claims: []Claim{}}, "\x03\x100123456789abcdef\x02\x01a\x00"},
		{Hold{Charges: true, Lasting: true, Digest: [16]byte([]byte("0123456789abcdef")), Until: 1, Answer: []byte("a"), Claims: []Claim{}}, "\x04\x100123456789abcdef\x02\x01a\x00"},
		{Purges(5), "\x05\x00\x00\x00\x00\x00\x00\x00"},
		{Total{Start: 1, End: 2, Epoch: 7, Tentative: true}, "\x02\x04\x00\x00\x00\x00\x00\x00\x01\x07"},
		{Excess{Epoch: 1, Calls: []Overrun{{At: 2, Period: 3, Until: 7, Units: 4, Debt: 6, Counters: []Counted{{Limit: month}}, Covered: []Paid{{ID: "g", Units: 5}}}}}, "\x01\x00\x00\x00\x00\x00\x00\x00\x04\x06\x0e\x08\x0c\x01\x0dfixed:9/month\x00" + strings.Repeat("\x00", 13) + "\x01\x01g\x0a\x00"},
		{Override{Limits: []byte("1/1s")}, "1/1s"},
		{Check{Digest: [16]byte([]byte("0123456789abcdef")), Refundable: true, Refunded: true}, "\x050123456789abcdef\x01\x01\x00\x00"},
		{Check{Digest: [16]byte([]byte("0123456789abcdef")), Billed: [][]byte{{'k'}}}, "\x050123456789abcdef\x00\x00\x01\x01k\x00"},
		{Grant{Units: 1, Refundable: 64}, "\x02\x00\x00\x00\x00\x00\x00\x00\x80\x01"},
		{
			Charge{Legacy: true, Digest: [16]byte([]byte("0123456789abcdef")), At: 64, Parts: []Charged{{
				Place: 0x0102030405060708, Cost: 1, Refunded: true, Receipt: algo.Receipt{At: 64, Until: 100},
				Verdict: algo.Verdict{Allowed: true, Limit: 10, Remaining: 9, ResetAfter: 36, Delay: 2},
			}}},
			"\x010123456789abcdef\x80\x01\x01\x08\x07\x06\x05\x04\x03\x02\x01\x02\xc8\x01\x01\x14\x12\x48\x04",
		},
		{ // as 0.2.0 wrote it, without the check
			Hold{Legacy: true, Digest: [16]byte([]byte("0123456789abcdef")), Until: 7, Answer: []byte("a"), Claims: []Claim{{
				Key: []byte("k"), Units: 2, Optional: true, Limits: []HeldLimit{{Limit: limit(month.Resized(LegacyUnlimited)), Units: 2, Epoch: 9, Counting: true}},
				Terms: policy.Terms{Charge: policy.ChargeFailure, Cost: -1, CostAttribute: "n", Block: []int64{5}, Gaps: []int64{6}, Forget: 3, Ratio: policy.Ratio{Window: 4}},
			}}},
			"\x01\x100123456789abcdef\x0e\x01a\x01\x01k\x02\x01\x00\x01n\x04\x01\x06\x08\x01\x0a\x01\x0c\x01\x1afixed:10000000000000/month\x04\x09\x00\x00\x00\x00\x00\x00\x00",
		},
	} {
		name := reflect.TypeOf(c.want).Name()
		got, again, err := codecs[name]([]byte(c.bytes))
		if err != nil || fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", c.want) || string(again) != c.bytes {
			t.Errorf("%v\n got %+v\nwant %+v\nencoded again as %q", err, got, c.want, again)
		}
		if _, _, err := codecs[name]([]byte(c.bytes[:len(c.bytes)-1])); !errors.Is(err, ErrUnreadable) && name != "Override" {
			t.Errorf("a truncated %s was read: %v", name, err)
		}
	}
}

// FuzzRecords gives any bytes to each decoder. What it reads must survive being encoded again.
func FuzzRecords(f *testing.F) {
	for _, level := range []int{4, 5} {
		for _, state := range golden(f, level) {
			f.Add(state)
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for name, decode := range codecs {
			v, again, err := decode(b)
			if err != nil {
				continue
			}
			if back, _, err := decode(again); err != nil || fmt.Sprintf("%+v", back) != fmt.Sprintf("%+v", v) {
				t.Fatalf("%s %+v became %+v: %v", name, v, back, err)
			}
		}
	})
}
