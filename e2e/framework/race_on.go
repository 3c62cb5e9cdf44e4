//go:build race

package framework

func init() { raceNodes = true }
