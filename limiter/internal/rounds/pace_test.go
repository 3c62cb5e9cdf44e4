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

func TestPacedRoundWaitsForTheRestOfAGroup(t *testing.T) {
	for _, tc := range []struct {
		want             int
		followed, begins bool
	}{{2, true, false}, {2, false, true}, {1, true, true}} {
		var q queue
		q.init(10, 10)
		q.want = tc.want
		q.push(&Task{Followed: true})
		q.push(&Task{Followed: tc.followed})
		if begins := len(q.wake) > 0; begins != tc.begins {
			t.Errorf("%+v: the round begins: %v", tc, begins)
		}
	}
}
