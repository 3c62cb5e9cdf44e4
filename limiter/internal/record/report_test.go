package record

import (
	"encoding/hex"
	"fmt"
	"testing"
)

func TestReportLayout(t *testing.T) {
	x := Report{Owner: app, IDTTL: 60 * second, Refundable: true, Hold: Hold{Until: at(1), Policy: []byte("p"), Answer: []byte{1}, ID: []byte("id"), Claims: []Claim{{
		Key: []byte("k"), Units: 3, Limits: []HeldLimit{{Limit: limit("fixed:9/day"), Units: 3, Epoch: uint64(at(99))}},
		Bill:   Bill{Key: []byte("k"), Keep: day, Periods: []BilledLimit{{Limit: limit("fixed:9/day")}}},
		Origin: Origin{Rule: "r", Profile: Profile{Tier: []byte("pro")}},
	}}}}
	const want = "01a172cedcae47474b80e0ba84bf030102100000000000000000000000000000000080a8a69ccebfce972f010101016b00000000060000000000010b66697865643a392f646179" +
		"06001e0643159d971700016b8080f89492a527010b66697865643a392f6461790001720000000370726f017002696400"
	encoded := x.Append(nil)
	back, err := DecodeReport(encoded, parse)
	if hex.EncodeToString(encoded) != want || err != nil || fmt.Sprint(back) != fmt.Sprint(x) {
		t.Errorf("%x is read as %+v, %v", encoded, back, err)
	}
	for n := range len(encoded) - 6 { // a hold may end before its policy
		_, err = DecodeReport(encoded[:n], parse)
		if err == nil {
			t.Errorf("the first %d bytes are accepted", n)
		}
	}
}
