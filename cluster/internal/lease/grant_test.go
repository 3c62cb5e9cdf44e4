package lease

import (
	"encoding/hex"
	"testing"
	"time"
)

func TestGrantFormat(t *testing.T) {
	g := grant{20 * time.Millisecond, floor{term: 7, at: 258}}
	const want = "00" + "002d3101" + "0700000000000000" + "0201000000000000"
	if got := hex.EncodeToString(g.encode()); got != want || decodeGrant(g.encode()) != g {
		t.Errorf("encoded as %s, want %s; decoded as %v", got, want, decodeGrant(g.encode()))
	}
	if got := decodeGrant(grant{length: time.Second}.encode()); got.length != restartWait {
		t.Errorf("an overlong grant lasts for %v", got.length)
	}
}

func TestUnknownGrantIsTheLongest(t *testing.T) {
	for _, b := range []string{"", "n1:7380", "192.168.100.100:17380", string(grant{}.encode()[1:])} {
		if got := decodeGrant([]byte(b)); got != (grant{length: 75 * time.Millisecond}) {
			t.Errorf("%q is taken for the grant %v", b, got)
		}
	}
}

func TestGrantOutlastsTheLeaseOnAFastClock(t *testing.T) {
	var gs grants
	gs.record(grant{length: Exclusive}, 0)
	gs.record(grant{}, 1)
	leaseEnd := int64(Exclusive) * 101 / 100
	if gs.left(leaseEnd-1).length != 1 || gs.left(leaseEnd+1).length != 0 {
		t.Errorf("the grant ends at %d, and the lease at %d", gs.end, leaseEnd)
	}
}

func TestLeaderAsksForWhatItsCallsNeed(t *testing.T) {
	var d demand
	want := func(after time.Duration, term uint64, length time.Duration) {
		t.Helper()
		if got := d.length(int64(after), term); got != length {
			t.Errorf("it asks for %v, want %v", got, length)
		}
	}
	want(0, 1, 0)
	d.noteRead(0, -int64(time.Millisecond))
	want(time.Second, 1, shortGrant)
	d.noteRead(0, -int64(30*time.Millisecond))
	want(time.Second, 1, Exclusive)
	want(demandLife, 1, 0)
	d.fullTerm.Store(1)
	want(time.Hour, 1, Exclusive)
	want(time.Hour, 2, 0)
	d.waived.Store(true)
	want(time.Second, 1, 0)
}
