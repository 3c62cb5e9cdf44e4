package peerview

import "testing"

func TestMedian(t *testing.T) {
	for _, c := range []struct {
		values     []int64
		near, want int64
	}{
		{[]int64{7}, 0, 7},
		{[]int64{900, 1, 2}, 900, 2},
		{[]int64{900, 1}, 1, 1},
		{[]int64{900, 1}, 900, 900},
		{[]int64{900, 3, 1, 2}, 900, 3},
	} {
		if got := median(c.values, c.near); got != c.want {
			t.Errorf("median(%v, %d) = %d, want %d", c.values, c.near, got, c.want)
		}
	}
}
