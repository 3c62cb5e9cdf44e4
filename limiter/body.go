package limiter

import (
	"cmp"
	"sync"

	"limitd/internal/auth"
)

// Body holds the arguments and results of the operations that have no fields in [Call].
type Body struct {
	Calls []Call // Exec: each gets its own status and answer; none is an Exec

	Args  [][]byte   // Command: its name, then its arguments
	User  *auth.User // Command, Settle: whose permissions apply to the keys that it finds; nil: all
	Reply Reply      // Command

	IDTTL int64 // ns for which ID is remembered; 0: Config.IDTTL
	Hold  Hold  // Settle; a TakeAll or Check that names one reserves
	Check *PolicyCheck
	Lease LeaseTerms

	command  *command  // what Args names, once it has been looked up
	document *compiled // what a command puts in force, once it has been compiled
}

func (c *Call) body() *Body {
	if c.Body == nil {
		c.Body = &Body{}
	}
	return c.Body
}

func (b *Body) user() *auth.User { return cmp.Or(b.User, auth.Anyone) }

var (
	checkBodies   = sync.Pool{New: func() any { return &Body{Check: &PolicyCheck{}} }}
	commandBodies = sync.Pool{New: func() any { return &Body{} }}
)

func newCommand() *Body { return commandBodies.Get().(*Body) }

// NewCommand returns the body of a Command. It is valid until the chunk is reset.
func (c *Chunk) NewCommand(name []byte, args ...[]byte) *Body {
	b := newCommand()
	b.Args, c.bodies = append(append(b.Args, name), args...), append(c.bodies, b)
	return b
}

// release returns the body of a Check or Command to its pool.
func (b *Body) release() {
	if b.Check != nil {
		checkBodies.Put(b)
		return
	}
	clear(b.Args)
	*b = Body{Args: b.Args[:0]}
	commandBodies.Put(b)
}
