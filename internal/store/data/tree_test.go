package data

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// The tree stays open throughout, so that a stale path or finger shows.
func TestTreeIsAnOrderedMap(t *testing.T) {
	for _, padding := range []int{0, 40, 300} {
		rnd := rand.New(rand.NewPCG(1, uint64(padding)))
		v := newSession(false, MaxBytes).db.open([]byte("k"), Hash)
		var keys []string
		values := map[string]string{}
		near := 0
		for i := range 20_000 {
			near += rnd.IntN(9) - 4
			if rnd.IntN(10) == 0 {
				near = rnd.IntN(2000)
			}
			key := fmt.Sprint(near, strings.Repeat("x", padding))
			rank, has := slices.BinarySearch(keys, key)
			got, found := v.get([]byte(key))
			if found != has || (has && string(got) != values[key]) || v.smaller([]byte(key)) != rank {
				t.Fatalf("padding %d, step %d: key %d is wrong", padding, i, near)
			}
			switch choice := rnd.IntN(1000); {
			case choice < 2:
				from := rank * choice
				to := from + rnd.IntN(len(keys)-from+1)
				v.cut(from, to)
				keys = slices.Delete(keys, from, to)
			case choice < 300:
				if v.remove([]byte(key)) {
					keys = slices.Delete(keys, rank, rank+1)
				}
			default:
				values[key] = strings.Repeat("v", rnd.IntN(padding+5))
				v.put([]byte(key), []byte(values[key]))
				if !has {
					keys = slices.Insert(keys, rank, key)
				}
			}
		}
		if got := v.setMembers(0, v.len()); !slices.Equal(got, keys) {
			t.Errorf("padding %d: %d keys, want %d in order", padding, len(got), len(keys))
		}
	}
}
