package wire

// IsLoneExec reports whether a client's unanswered input is EXEC and nothing else.
//
// That is how phpredis 5 sends it. It takes an error in reply for the head of an array, and waits a minute
// for the elements unless the connection closes. Closing it then leaves no command that has run without
// its reply, so no client is charged twice by resending.
func IsLoneExec(input []byte) bool { return Is(input, "*1\r\n$4\r\nexec\r\n") }
