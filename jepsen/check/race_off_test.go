//go:build slow && !race

package check

const race = false
