package main

import (
	"testing"

	planted "limitd/internal/testutil/defect"
)

func TestEveryDefectOfTheSelftestHasAPatch(t *testing.T) {
	for _, d := range allDefects() {
		if _, err := planted.Load("../../..", d.name); err != nil {
			t.Error(err)
		}
	}
}
