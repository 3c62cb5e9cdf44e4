package wire

// Names of commands, options and sections are ASCII and compared without regard
// to case. Other bytes are compared as they are.

func Lower(c byte) byte {
	if c >= 'A' && c <= 'Z' {
		c += 'a' - 'A'
	}
	return c
}

// Is says that b is the lower-case name, in whatever case.
func Is(b []byte, name string) bool {
	if len(b) != len(name) {
		return false
	}
	for i, c := range b {
		if Lower(c) != name[i] {
			return false
		}
	}
	return true
}

// Lowered is b in lower case.
func Lowered(b []byte) string {
	l := make([]byte, len(b))
	for i, c := range b {
		l[i] = Lower(c)
	}
	return string(l)
}
