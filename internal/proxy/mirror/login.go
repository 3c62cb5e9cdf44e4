package mirror

import (
	"strconv"

	"limitd/internal/wire"
)

// login is what a client has set on its connection.
type login struct {
	authenticated  bool
	user, password string
	resp3          bool
	db             int
	names
}

// names are what a client calls itself. limitd's reply to a failed EXEC depends on the library.
type names struct{ name, library string }

// update applies a command that the first store has accepted.
func (l *login) update(c *command) {
	last := string(c.args[len(c.args)-1])
	switch c.name {
	case "RESET":
		*l = login{}
	case "SELECT":
		l.db, _ = strconv.Atoi(last)
	case "CLIENT SETNAME":
		l.name = last
	case "AUTH":
		l.authenticate(c.args[1:])
	case "HELLO":
		l.hello(c.args[1:])
	}
}

// authenticate takes the arguments of AUTH.
func (l *login) authenticate(args [][]byte) {
	l.authenticated = true
	l.user = ""
	l.password = string(args[len(args)-1])
	if len(args) > 1 {
		l.user = string(args[0])
	}
}

func (l *login) hello(args [][]byte) {
	if len(args) > 0 {
		l.resp3 = string(args[0]) == "3"
	}
	for i := 1; i+1 < len(args); i += 2 {
		if wire.Is(args[i], "setname") {
			l.name = string(args[i+1])
		} else if i+2 < len(args) {
			l.authenticate(args[i+1 : i+3])
			i++
		}
	}
}

// commands repeats the login on a new connection, except for the names.
func (l login) commands() (all []*command) {
	if l.user != "" {
		all = append(all, newCommand("AUTH", l.user, l.password))
	} else if l.authenticated {
		all = append(all, newCommand("AUTH", l.password))
	}
	if l.resp3 {
		all = append(all, newCommand("HELLO", "3"))
	}
	if l.db != 0 {
		all = append(all, newCommand("SELECT", strconv.Itoa(l.db)))
	}
	return all
}

func (n names) commands() (all []*command) {
	if n.name != "" {
		all = append(all, newCommand("CLIENT", "SETNAME", n.name))
	}
	if n.library != "" {
		all = append(all, newCommand("CLIENT", "SETINFO", "LIB-NAME", n.library))
	}
	return all
}
