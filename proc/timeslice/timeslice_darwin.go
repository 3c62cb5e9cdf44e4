package timeslice

// Shorten does nothing: macOS has no time-slice setting for ordinary threads.
func Shorten() error { return nil }

// ShortenOthers does nothing, like [Shorten].
func ShortenOthers() error { return nil }
