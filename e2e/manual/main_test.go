//go:build e2e || race

package manual

import (
	"testing"

	"limitd/e2e/framework"
)

func TestMain(m *testing.M) { framework.Main(m) }
