//go:build deploy

package deploy

import (
	"testing"

	"limitd/e2e/framework"
)

func TestMain(m *testing.M) { framework.Main(m) }
