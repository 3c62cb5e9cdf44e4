// Package fleet tests proxies and nodes with as many clients as a production fleet has, and proxies whose
// addresses lead to two clusters. It needs the build tag fleet. The sizes are flags, in main_test.go.
package fleet
