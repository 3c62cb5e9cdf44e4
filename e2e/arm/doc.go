// Package arm runs the arm64 build under qemu-user, in a cluster with two nodes of this machine.
// Its build tag is qemu.
package arm
