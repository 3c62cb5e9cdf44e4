package rounds

import "testing"

// Calls that read and change nothing need not wait for others to share a disk write with.
func TestRoundsThatWriteNothingAreNotHeldBack(t *testing.T) {
	p := pacer{active: 10}
	p.took(int64(paceMax))
	held := func() bool {
		q := queue{want: 7, wake: make(chan struct{}, 1)}
		p.wait(&q)
		return q.want != 7
	}
	for range paceIdle {
		if !held() {
			t.Error("a round soon after one that wrote does not gather calls")
		}
		p.idle++
	}
	if held() {
		t.Errorf("after %d rounds that wrote nothing the next is held back", paceIdle)
	}
	p.took(int64(paceMax))
	if !held() {
		t.Error("a round after one that wrote does not gather calls")
	}
}
