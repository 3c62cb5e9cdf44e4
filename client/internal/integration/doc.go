// Package integration tests the client's public API against the real server in one process.
//
// These tests are not in package client because `go mod tidy` fetches the dependencies of an
// imported package's tests. Tests that replace the client's clock or read its private state stay
// there, and get their server from package testserver.
package integration
