package script

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"
)

// MaxSource is the length of the longest script, in bytes.
const MaxSource = 64 << 10

const chunkName = "user_script"

// Program is a compiled script. It is immutable.
type Program struct {
	ReadOnly bool // it declares the flag no-writes

	name string // in errors: the SHA-1, or the name of the function
	main function

	isLibrary bool // main registers functions
	isCall    bool // then the function with that name is called
}

// SHA returns the name of a script: its SHA-1 in hexadecimal.
func SHA(source []byte) string {
	sum := sha1.Sum(source)
	return hex.EncodeToString(sum[:])
}

// Compile compiles a script. The error is a reply, with its prefix.
func Compile(source []byte) (*Program, error) {
	if len(source) > MaxSource {
		return nil, fmt.Errorf("ERR a script has at most %d bytes, not %d", MaxSource, len(source))
	}
	p := &Program{name: SHA(source)}
	if line, _, _ := bytes.Cut(source, []byte("\n")); bytes.HasPrefix(line, []byte("#!")) {
		if err := p.readShebang(strings.Fields(string(line))); err != nil {
			return nil, err
		}
		source = source[len(line):]
	}
	if problem := p.compile(source); problem != "" {
		return nil, errors.New("ERR Error compiling script (new function): " + problem)
	}
	return p, nil
}

// compile sets p.main, or returns what is wrong with the source.
func (p *Program) compile(source []byte) (problem string) {
	defer func() {
		if cause := recover(); cause != nil {
			problem = strings.Join(strings.Fields(fmt.Sprintf("%.256v", cause)), " ")
		}
	}()
	chunk, err := parse.Parse(bytes.NewReader(source), chunkName)
	if err != nil {
		panic(err)
	}
	c := compiler{visible: map[string]*variable{}, names: map[any]bool{}}
	p.main.proto, _ = c.prototype(&ast.FunctionExpr{ParList: &ast.ParList{HasVargs: true}, Stmts: chunk})
	return ""
}

func (p *Program) readShebang(words []string) error {
	if words[0] != "#!lua" {
		return fmt.Errorf("ERR Unexpected engine in script shebang: %.64s", words[0])
	}
	for _, word := range words[1:] {
		flags, ok := strings.CutPrefix(word, "flags=")
		if !ok {
			return fmt.Errorf("ERR Unknown lua shebang option: %.64s", word)
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				p.ReadOnly = true
			case "", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys",
				"allow-key-locking": // Upstash's; scripts never overlap here
			default:
				return fmt.Errorf("ERR Unexpected flag in script shebang: %.64s", flag)
			}
		}
	}
	return nil
}
