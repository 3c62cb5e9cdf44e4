package topk

import (
	"strconv"
	"testing"

	"github.com/dchest/siphash"
)

func TestFrequentKeysSurviveAFloodOfOthers(t *testing.T) {
	var c Counter[bool]
	add := func(key string, frequent bool) { c.Add(siphash.Hash(1, 2, []byte(key)), frequent, []byte(key)) }
	for i := range 200_000 {
		if add(strconv.Itoa(i), false); i%20 == 0 {
			add("hot"+strconv.Itoa(i/20%10), true)
		}
	}
	found := 0
	c.Each(func(frequent bool, key []byte, n int64) {
		if frequent && n > 850 && n <= 1000 {
			found++
		} else if n != 1 {
			t.Errorf("%s has count %d", key, n)
		}
	})
	if found != 10 {
		t.Errorf("found %d of 10 keys that occurred 1,000 times", found)
	}
}
