package call

import (
	"fmt"
	"testing"
)

func TestExpressionsInUseAreReadOnce(t *testing.T) {
	var l Limits
	first, err := l.Parse([]byte("log:3/10m"))
	if err != nil {
		t.Fatal(err)
	}
	for i := range 10 * limitsKept {
		if _, err := l.Parse(fmt.Appendf(nil, "%d/1h", i+1)); err != nil {
			t.Fatal(err)
		}
		if again, _ := l.Parse([]byte("log:3/10m")); again != first {
			t.Fatalf("after %d others it was read again", i)
		}
	}
	if n := len(l.young) + len(l.old); n > 2*limitsKept {
		t.Errorf("%d are kept", n)
	}
	if n := testing.AllocsPerRun(100, func() { l.Parse([]byte("log:3/10m")) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
	if _, err := l.Parse(make([]byte, 1<<20)); err == nil || len(err.Error()) > 1000 {
		t.Errorf("a megabyte of zeros: %.100v", err)
	}
}
