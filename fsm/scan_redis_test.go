package fsm

import "testing"

// A scan returns each key once, also if the feature level rises in its course.
func TestScanRedis(t *testing.T) {
	const n = 100000
	f := New(nil)
	fill(t, f, n, 1<<62)
	for _, oldSteps := range []int{0, 1, 500, n} {
		seen, cursor := map[string]int{}, uint64(0)
		for step := 0; step == 0 || cursor != 0; step++ {
			level := uint8(VersionShortCursors)
			if step < oldSteps {
				level--
			}
			_, place := f.Table().Scan(0, cursor, 3, 1)
			var keys [][]byte
			keys, cursor = f.Table().ScanRedis(0, cursor, 3, 1, level)
			if step < oldSteps && cursor != place || step >= oldSteps && cursor >= 1<<31 {
				t.Fatalf("cursor %d at level %d", cursor, level)
			}
			for _, key := range keys {
				if seen[string(key)]++; seen[string(key)] > 1 {
					t.Fatalf("%q came twice", key)
				}
			}
		}
		if len(seen) != n {
			t.Errorf("%d keys after %d steps at the old level", len(seen), oldSteps)
		}
	}
}
