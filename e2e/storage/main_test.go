//go:build e2e

package storage

import (
	"testing"

	"limitd/e2e/framework"
)

func TestMain(m *testing.M) { framework.Main(m) }
