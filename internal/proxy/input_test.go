package proxy

import (
	"slices"
	"testing"
)

func TestInputIsEncodedAsArraysHoweverItIsSplit(t *testing.T) {
	const ping, get = "*1\r\n$4\r\nPING\r\n", "*2\r\n$3\r\nGET\r\n$3\r\na b\r\n"
	const sent = ping + "\r\n" + get + "GET \"a b\"\r\n*0\r\nPING\r\n" + ping + "*1\r\n$4"
	const want = ping + get + get + ping + ping + "*1\r\n$4"
	sizes := []int{len(ping), len(get), len(get), len(ping), len(ping)}
	for step := 1; step <= len(sent); step++ {
		in := newInput(1 << 20)
		for part := range slices.Chunk([]byte(sent), step) {
			in.add(copy(in.room(), part))
		}
		if in.err != nil || string(in.buf) != want || !slices.Equal(in.sizes, sizes) {
			t.Errorf("in reads of %d bytes: got %q, sizes %v, error %v", step, in.buf, in.sizes, in.err)
		}
	}
}

func TestKindTellsScriptsAndFunctionsApart(t *testing.T) {
	kindOf := func(line string) uint64 {
		in := newInput(1 << 20)
		in.add(copy(in.room(), line+"\r\n"))
		return in.kind
	}
	for command, apart := range map[string]bool{"GET": false, "EVALSHA": true, "FCALL": true, "fcall_ro": true} {
		kind := kindOf(command + " a 1 k")
		if kind != kindOf(command+" a 1 other") || (kind != kindOf(command+" b 1 k")) != apart {
			t.Errorf("%s: the kind must not depend on the key, and on the first argument only if that is a script", command)
		}
	}
}
