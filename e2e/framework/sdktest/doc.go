// Package sdktest installs the SDKs and plays scenarios on them, through connections that inject
// faults. sdk/README.md describes the scenarios and the drivers.
package sdktest
