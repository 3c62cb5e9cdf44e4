package main

import (
	"strings"
	"testing"
)

const transcript = "seed 7\n\nSET a 1\nreply OK\nentry 1\n\nINCR a\nreply 2\nentry 2\n\nend 2\n\n"

func TestEqualTranscripts(t *testing.T) {
	calls, err := compare(strings.NewReader(transcript), strings.NewReader(transcript), 5)
	if calls != 2 || err != nil {
		t.Fatalf("%d calls, %v", calls, err)
	}
}

func TestADifferenceShowsTheSeedTheCallAndBothOutcomes(t *testing.T) {
	changed := strings.Replace(transcript, "entry 2", "entry 3", 1)
	_, err := compare(strings.NewReader(transcript), strings.NewReader(changed), 5)
	const want = `difference in seed 7
after:
SET a 1

old: INCR a
  reply 2
! entry 2

new: INCR a
  reply 2
! entry 3
`
	if err == nil || err.Error() != want {
		t.Fatalf("got %v\nwant %s", err, want)
	}
}

func TestDriversThatStopAtTheSameCallFail(t *testing.T) {
	cut, _, _ := strings.Cut(transcript, "reply 2")
	_, err := compare(strings.NewReader(cut), strings.NewReader(cut), 5)
	if err == nil || !strings.Contains(err.Error(), "the driver stopped") {
		t.Fatal(err)
	}
}
