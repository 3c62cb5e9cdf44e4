package slots

import "testing"

func TestUsersEndWithEqualShares(t *testing.T) {
	var p Pool
	var taken [3][]*Slot
	for user, want := range []int{6, 3, 2} {
		for s := p.Acquire(uint64(user), 6); s != nil; s = p.Acquire(uint64(user), 6) {
			taken[user] = append(taken[user], s)
		}
		if len(taken[user]) != want || p.Len() != 6 {
			t.Fatalf("user %d got %d slots, and %d are in use; want %d and 6", user, len(taken[user]), p.Len(), want)
		}
	}
	for user, all := range taken {
		for i, s := range all {
			revoked := s.Context().Err() != nil
			if revoked != (i >= 2) {
				t.Errorf("slot %d of user %d: revoked is %v; each user keeps their oldest two", i, user, revoked)
			}
			s.Release()
		}
	}
	if p.Len() != 0 || len(p.of) != 0 {
		t.Errorf("%d slots of %d users are left", p.Len(), len(p.of))
	}
}
