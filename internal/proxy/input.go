package proxy

import (
	"hash/maphash"
	"iter"
	"slices"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/base/socket"
	"limitd/internal/proxy/link"
	"limitd/internal/syntax"
	"limitd/internal/wire"
)

const (
	firstBuffer = 2 << 10
	// maxArgs bounds the arguments of a command. A node applies its own, usually lower, bound.
	maxArgs = 1 << 20
)

// input is what a client has sent and has had no reply to: whole commands, and then perhaps part of one.
type input struct {
	buf    []byte
	sizes  []int  // of the whole commands
	whole  int    // their sum
	kind   uint64 // a hash of the names and scripts of the commands since the input was last empty
	script bool   // one of those commands is SCRIPT
	slots  bool   // one of them asks for the slots
	err    error  // the parser has refused what follows them
	filled bool   // the last read may have left input in the socket
	parser wire.Parser
	args   [][]byte

	setsReplies bool // the client has ever sent CLIENT REPLY
}

func newInput(maxRequest int) input {
	in := input{parser: wire.Parser{Bounds: wire.Bounds{Args: maxArgs, ArgBytes: maxRequest, RequestBytes: maxRequest}}}
	in.parser.Begin()
	return in
}

// nextSize is the capacity that the buffer needs for another read.
func (in *input) nextSize() int {
	if len(in.buf) < cap(in.buf) {
		return cap(in.buf)
	}
	return max(firstBuffer, len(in.buf)+1, min(2*len(in.buf), in.parser.MaxRequest()))
}

// room returns the free part of the buffer, after it has grown that to nextSize.
func (in *input) room() []byte {
	in.resize(in.nextSize())
	return in.buf[len(in.buf):cap(in.buf)]
}

func (in *input) resize(size int) {
	if size != cap(in.buf) {
		in.buf = append(make([]byte, 0, size), in.buf...)
	}
}

// add takes n bytes that were read into room, and finds the commands that they complete.
func (in *input) add(n int) {
	in.buf = in.buf[:len(in.buf)+n]
	in.filled = len(in.buf) == cap(in.buf)
	if in.filled && cap(in.buf) < link.MaxBatch {
		defer in.resize(link.MaxBatch) // this client sends pipelines
	}
	in.parse()
	// A session gives up the processor when it waits for a node. A stream of empty commands never makes it wait.
	if in.filled && len(in.sizes) == 0 {
		socket.Yield()
	}
}

// parse finds further whole commands. It encodes inline commands as arrays, because the parser has changed
// their bytes, and removes empty commands, which get no reply.
func (in *input) parse() {
	from := in.whole
	rest := in.buf[from:]
	var encoded []byte // replaces what lies between from and rest, in one move
	for in.err == nil && len(rest) > 0 {
		inline := rest[0] != '*'
		args, size, err := in.parser.Next(rest, in.args[:0])
		if err == wire.ErrIncomplete {
			break
		}
		if err != nil {
			in.err = err
			break
		}
		in.noteKind(args)
		rewriting := from+len(rest) < len(in.buf)
		rest = rest[size:]
		if rewriting || inline || len(args) == 0 {
			before := len(encoded)
			encoded = appendArgs(encoded, args)
			size = len(encoded) - before
		} else {
			from += size
		}
		if size > 0 {
			in.sizes = append(in.sizes, size)
			in.whole += size
		}
		in.args = args
		if cap(args) > 64 {
			in.args = nil
			in.parser.Shrink()
		}
	}
	in.buf = slices.Replace(in.buf, from, len(in.buf)-len(rest), encoded...)
}

var hashSeed = maphash.MakeSeed()

// noteKind adds a command to in.kind and the flags.
func (in *input) noteKind(args [][]byte) {
	if len(in.sizes) == 0 {
		in.kind = 0
		in.script = false
		in.slots = false
	}
	if len(args) == 2 && wire.Is(args[0], "cluster") {
		in.slots = in.slots || wire.Is(args[1], "slots") || wire.Is(args[1], "shards") || wire.Is(args[1], "nodes")
	}
	if len(args) == 3 && wire.Is(args[0], "script") {
		in.script = true
	}
	if len(args) == 3 && wire.Is(args[0], "client") && wire.Is(args[1], "reply") {
		in.setsReplies = true
	}
	significant := min(1, len(args))
	if len(args) > 1 && namesScript(args[0]) {
		significant = 2
	}
	for _, arg := range args[:significant] {
		in.kind = 31*in.kind + maphash.Bytes(hashSeed, arg)
	}
}

// namesScript reports whether the first argument of a command is a script, its hash or a function's name.
func namesScript(command []byte) bool {
	return wire.Is(command[:min(len(command), 4)], "eval") || wire.Is(command[:min(len(command), 5)], "fcall")
}

// appendArgs appends a command as an array, unless it is empty.
func appendArgs(dst []byte, args [][]byte) []byte {
	if len(args) > 0 {
		dst = redcon.AppendArray(dst, len(args))
	}
	for _, arg := range args {
		dst = redcon.AppendBulk(dst, arg)
	}
	return dst
}

// eachCommand yields the arguments of whole commands that have been parsed before.
func eachCommand(commands []byte) iter.Seq[[][]byte] {
	return func(yield func([][]byte) bool) {
		for rest := commands; len(rest) > 0; {
			whole, args, _, after, _ := redcon.ReadNextCommand(rest, nil)
			if !whole || !yield(args) {
				return
			}
			rest = after
		}
	}
}

// batch returns the first commands: as many as a batch may have, but at least one.
func (in *input) batch() []byte {
	n := in.sizes[0]
	for _, size := range in.sizes[1:] {
		if n+size > link.MaxBatch {
			break
		}
		n += size
	}
	return in.buf[:n]
}

// waitOption returns the duration in the first command's option WAIT, or 0 if it has none.
func (in *input) waitOption() time.Duration {
	_, args, _, _, _ := redcon.ReadNextCommand(in.buf[:in.sizes[0]], nil) // it has been parsed before
	for i := len(args) - 2; i > 0; i-- {
		if !wire.Is(args[i], "wait") {
			continue
		}
		if d, err := syntax.Duration("WAIT", args[i+1], syntax.MaxWait); err == nil {
			return time.Duration(d)
		}
	}
	return 0
}

// count returns how many commands the first n bytes are, or false if they end inside one.
func (in *input) count(n int) (commands int, ok bool) {
	for ; n > 0 && commands < len(in.sizes); commands++ {
		n -= in.sizes[commands]
	}
	return commands, n == 0
}

// drop removes the commands in the first n bytes, and gives up the memory of a large one.
func (in *input) drop(n int) {
	commands, _ := in.count(n)
	in.sizes = slices.Delete(in.sizes, 0, commands)
	in.buf = in.buf[:copy(in.buf, in.buf[n:])]
	in.whole -= n
	if cap(in.buf) > link.MaxBatch && len(in.buf) < link.MaxBatch {
		in.resize(link.MaxBatch)
	}
}

// memory is about what the input takes with a buffer of that size.
func (in *input) memory(size int) int { return in.parser.Memory(size) }
