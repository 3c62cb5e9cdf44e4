// Package sdk installs each SDK, and runs its tests, its examples and the scenarios of sdk/README.md.
// The subfolders have each language's driver and tests. It needs the build tag sdk.
package sdk
