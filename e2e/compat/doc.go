// Package compat builds every release from Git history, and tests this build with its data, nodes,
// programs and SDKs. It needs the build tag compat.
package compat
