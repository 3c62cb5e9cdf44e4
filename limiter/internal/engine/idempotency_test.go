package engine

import (
	"bytes"
	"reflect"
	"testing"

	"limitd/algo"
)

func FuzzReadCharge(f *testing.F) {
	f.Add(appendCharge(nil, &charge{at: 7, parts: []charged{{place: 1, cost: 2, receipt: algo.Receipt{Until: 3}, verdict: algo.Verdict{Allowed: true, Limit: 4}}, {refunded: true, verdict: algo.Verdict{Allowed: true}}}}, false))
	f.Fuzz(func(t *testing.T, b []byte) {
		ch, ok := readCharge(b)
		if !ok {
			return
		}
		again, ok := readCharge(appendCharge(nil, &ch, b[0] == 1))
		if !ok || !reflect.DeepEqual(again, ch) {
			t.Fatalf("%+v became %+v", ch, again)
		}
	})
}

func TestChargeBytes(t *testing.T) {
	ch := charge{digest: [16]byte{1, 15: 2}, at: 64, parts: []charged{{place: 0x0102030405060708, cost: 1, returned: 1, receipt: algo.Receipt{Mark: algo.Mark{Tag: 9, End: 4}, At: 61, Until: 100, Interval: 36}, refunded: true, verdict: algo.Verdict{Allowed: true, Limit: 10, Remaining: 9, ResetAfter: 36}}}}
	want := append([]byte{1, 1, 15: 0, 16: 2}, 0x80, 1, 1, 8, 7, 6, 5, 4, 3, 2, 1, 2, 0xc8, 1, 1, 20, 18, 72, 0)
	if got := appendCharge(nil, &ch, true); !bytes.Equal(got, want) {
		t.Errorf("version 1 changed:\n got %x\nwant %x", got, want)
	}
	want = append(want, 9, 0, 0, 0, 0, 0, 0, 0, 8, 72, 6, 2)
	want[0] = 2
	if got := appendCharge(nil, &ch, false); !bytes.Equal(got, want) {
		t.Errorf("version 2 changed:\n got %x\nwant %x", got, want)
	}
}

func TestLeaseBytes(t *testing.T) {
	const frame = "\x02\x01\x15\x0d\x40\x00\x01a\x00\x01k\x09log:10/1h\x02\x0e\x00"
	if got := AppendRequest(nil, frameV2, []Call{leaseCall(t)}); string(got) != frame {
		t.Errorf("the request changed: %q", got)
	}
	ch := charge{leased: 7, valid: 9, parts: []charged{}}
	stored := appendCharge(nil, &ch, false)
	if back, ok := readCharge(stored); !ok || !reflect.DeepEqual(back, ch) || !bytes.HasPrefix(stored, []byte{4, 14, 18, 2}) {
		t.Errorf("%x reads as %+v", stored, back)
	}
}
