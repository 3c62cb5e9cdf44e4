package run

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"limitd/jepsen/history"
)

func TestAStallIsRecordedForAsLongAsItLasted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m machine
		time.Sleep(3 * time.Second)
		m.note(time.Second, timerLate)
		time.Sleep(2 * time.Second)
		m.note(timerLate, timerLate)
		want := []history.Stall{{From: 2e9, To: 3e9}}
		if got := m.stallsUntil(5e9); !slices.Equal(got, want) || m.behind() != time.Second {
			t.Errorf("stalls %v of %v in all, want %v", got, m.behind(), want)
		}
	})
}
