package record

// Library is a library of Redis Functions.
type Library struct {
	Source    string
	Functions []Function
}

// Function is what FUNCTION LIST shows of a function.
type Function struct {
	Name        string
	Description *string
	Flags       []string
}

// Append encodes the record.
func (l Library) Append(dst []byte) []byte {
	dst = appendCount(appendBytes(dst, l.Source), len(l.Functions))
	for _, f := range l.Functions {
		dst = appendStrings(appendBytes(dst, f.Name), f.Flags)
		dst = appendBools(dst, f.Description != nil)
		if f.Description != nil {
			dst = appendBytes(dst, *f.Description)
		}
	}
	return dst
}

// DecodeLibrary reads what Append wrote.
func DecodeLibrary(b []byte) (Library, error) {
	in := reader{b: b}
	l := Library{Source: in.string()}
	for range in.count() {
		f := Function{Name: in.string(), Flags: in.strings()}
		if in.bool() {
			description := in.string()
			f.Description = &description
		}
		l.Functions = append(l.Functions, f)
	}
	return l, in.done("library")
}

// Libraries lists the keys of all libraries, sorted.
type Libraries []string

// Append encodes the record.
func (l Libraries) Append(dst []byte) []byte { return appendStrings(dst, l) }

// DecodeLibraries reads what Append wrote.
func DecodeLibraries(b []byte) (Libraries, error) {
	in := reader{b: b}
	l := in.strings()
	return l, in.done("list of libraries")
}

// Callable leads from the name of a function to its library, so that a call need not read the source.
type Callable struct {
	Name     string // as it was registered
	Library  string // its key
	SHA      string // of the library's source
	ReadOnly bool
}

// Append encodes the record.
func (c Callable) Append(dst []byte) []byte {
	return appendBools(appendBytes(appendBytes(appendBytes(dst, c.Name), c.Library), c.SHA), c.ReadOnly)
}

// DecodeCallable reads what Append wrote.
func DecodeCallable(b []byte) (Callable, error) {
	in := reader{b: b}
	c := Callable{Name: in.string(), Library: in.string(), SHA: in.string(), ReadOnly: in.bool()}
	return c, in.done("function")
}
