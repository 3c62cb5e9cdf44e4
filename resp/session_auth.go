package resp

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/tidwall/redcon"

	"limitd/internal/auth"
)

const (
	errNoAuth      = "NOAUTH Authentication required."
	errHelloNoAuth = "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
	errNoPass      = "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
	errWrongPass   = "WRONGPASS invalid username-password pair or user is disabled."
)

// user is who the client is; nil before it has said so.
func (c *client) user() *User { return c.who.Load() }

// userName is the name of the client's user, as CLIENT LIST tells it.
func (c *client) userName() string {
	if u := c.user(); u != nil {
		return u.Name
	}
	return auth.DefaultUser
}

// become makes the client somebody, or with nil nobody.
func (c *client) become(u *User) {
	c.who.Store(u)
	c.unrestricted = u != nil && u.Unrestricted()
	c.patterns = 0
	for i := 0; u != nil && i < len(u.Keys); i++ {
		c.patterns += 2 + len(u.Keys[i])
	}
	if c.s != nil {
		c.s.parser.Strict = u == nil
	}
}

var errUserRemoved = errors.New("the user was removed")

// refreshUser applies a reload of the users to this session, including its queued commands.
func (c *client) refreshUser() error {
	u := c.srv.svc.Users.Current(c.user())
	if u == c.user() {
		return nil
	}
	if u == nil && c.link.Load() != nil { // the next request may be that of another session
		c.detach()
		return nil
	}
	if u == nil {
		return errUserRemoved
	}
	c.become(u)
	for _, q := range c.tx.queue {
		c.tx.failed = c.tx.failed || c.forbids(q.cmd, q.args) != ""
	}
	return nil
}

// DisconnectRemovedUsers closes the connections of users that the service no longer has.
func (s *Server) DisconnectRemovedUsers() {
	for _, c := range s.clients() {
		if u := c.user(); u != nil && s.svc.Users.Current(u) == nil {
			c.hangUp()
		}
	}
}

// forbids says why the client may not run the command; "" if it may.
func (c *client) forbids(cmd *command, args [][]byte) string {
	u := c.user()
	err := u.Authorize(cmd.needs)
	if err == nil && u.Scoped() {
		err = u.Authorize(0, cmd.keys(args)...)
	}
	if err == nil && cmd.affectsAllKeys(args) {
		err = u.AuthorizeAll(cmd.needs)
	}
	switch {
	case cmd.noAuth || err == nil:
		return ""
	case err == auth.ErrCommand:
		return fmt.Sprintf("NOPERM this user has no permissions to run the '%s' command", cmd.name)
	}
	return refusal(err)
}

// affectsAllKeys reports whether an administrative command reads or changes every user's state.
func (cmd *command) affectsAllKeys(args [][]byte) bool {
	switch {
	case cmd.needs != MayAdmin, cmd.name == "client|kill":
		return false
	case cmd.name == "rl.cluster|calendar":
		return len(args) > 2
	}
	return !strings.HasPrefix(cmd.name, "rl.cluster|")
}

// sees reports whether the client may list or close another connection.
func (c *client) sees(other *client) bool {
	return !c.user().Scoped() || other.userName() == c.userName()
}

// refusal is the reply to a request that the service has refused.
func refusal(err error) string {
	switch err {
	case auth.ErrNoAuth:
		return errNoAuth
	case auth.ErrCommand, auth.ErrKey, auth.ErrPolicy, auth.ErrRestricted:
		return "NOPERM " + err.Error()
	}
	return "ERR " + err.Error()
}

// refused answers a command that the client may not run.
func (c *client) refused(cmd *command, args [][]byte) bool {
	text := c.forbids(cmd, args)
	if text != "" {
		c.reject(cmd, text)
		if (cmd.needs == MayAdmin || cmd.needs == MayPolicy || cmd.needs == auth.MayAct) && c.user() != nil && c.srv.saidDenied.now(time.Now()) {
			c.srv.svc.Audit(c.user(), strings.ReplaceAll(strings.TrimPrefix(cmd.name, "rl."), "|", " "), auth.ErrCommand, "client", c.addr)
		}
	}
	return text != ""
}

// authCommand is AUTH [user] password. While no passwords are configured, as in Redis, the
// default user is welcome with any, and nobody else is.
func authCommand(c *client, dst []byte, args [][]byte) []byte {
	name, password := []byte(auth.DefaultUser), args[len(args)-1]
	switch {
	case len(args) > 3:
		return redcon.AppendError(dst, errSyntax)
	case len(args) == 3:
		name = args[1]
	case c.srv.svc.Users.Open():
		return redcon.AppendError(dst, errNoPass)
	}
	u := c.login(name, password)
	if u == nil {
		return redcon.AppendError(c.begin(), errWrongPass)
	}
	c.become(u)
	return redcon.AppendOK(dst)
}

// login finds the user, or nil after the time that a failed attempt costs. Before
// that time all replies so far have left, so begin is to be asked again.
func (c *client) login(name, password []byte) *User {
	if c.sharing != nil {
		return c.loginShared(name, password)
	}
	u := c.srv.svc.Users.Authenticate(name, password)
	if u == nil && !c.srv.svc.Users.Open() {
		c.settle()
		c.permit.release()
		c.announceWait()
		if c.flush() == nil && !c.srv.svc.Users.Failures.Wait(c.ip) {
			c.quit = errGuessing
		}
	}
	if u != nil {
		c.noteLogin(u, name, password)
	}
	return u
}

// needsOf is what a user must be allowed to run a command; any of it is enough, and
// nothing means that all users may. Commands for which it says too little name what
// they need in the table.
func needsOf(cmd *command) Permission {
	keyed := cmd.lastKey != 0 || cmd.keysOf != nil
	switch {
	case cmd.needs != 0:
		return cmd.needs
	case cmd.has("write"):
		return MayLimit
	case cmd.has("readonly") && keyed:
		return MayLimit | MayRead
	case cmd.has("readonly"), cmd.has("admin"):
		return MayRead
	}
	return 0
}
