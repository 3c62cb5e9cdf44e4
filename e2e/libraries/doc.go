// Package libraries runs unmodified rate-limit libraries against limitd; README.md describes their
// drivers. It needs the build tag libraries.
package libraries
