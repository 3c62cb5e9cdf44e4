//go:build e2e

package frontend

import (
	"testing"

	"limitd/e2e/framework"
)

func TestMain(m *testing.M) { framework.Main(m) }
