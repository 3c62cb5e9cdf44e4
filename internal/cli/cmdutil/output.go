package cmdutil

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"text/tabwriter"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"
)

// Object is a flat reply as a JSON object that keeps the order of its fields.
type Object []Pair

func (o Object) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	b.WriteByte('{')
	for i, p := range o {
		if i > 0 {
			b.WriteByte(',')
		}
		name, err := json.Marshal(p.Name)
		if err != nil {
			return nil, err
		}
		value, err := json.Marshal(p.Value)
		if err != nil {
			return nil, err
		}
		b.Write(name)
		b.WriteByte(':')
		b.Write(value)
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

// PrintJSON prints v as indented JSON.
func PrintJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// PrintPairs prints one name and value per line.
func PrintPairs(w io.Writer, ps []Pair) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, p := range ps {
		fmt.Fprintf(t, "%s\t%v\n", p.Name, p.Value)
	}
	return t.Flush()
}

// PrintTable prints rows of the same fields under one header.
func PrintTable(w io.Writer, rows []Object) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for i, row := range rows {
		if i == 0 {
			printRow(t, row, func(p Pair) any { return p.Name })
		}
		printRow(t, row, func(p Pair) any { return p.Value })
	}
	return t.Flush()
}

func printRow(w io.Writer, row Object, cell func(Pair) any) {
	for i, p := range row {
		if i > 0 {
			fmt.Fprint(w, "\t")
		}
		fmt.Fprint(w, cell(p))
	}
	fmt.Fprintln(w)
}

// Pair is one name and value of a flat reply.
type Pair struct {
	Name  string
	Value any
}

// Pairs reads a flat array of name, value, name, value.
func Pairs(reply any) ([]Pair, error) {
	flat, ok := reply.([]any)
	if !ok || len(flat)%2 != 0 {
		return nil, fmt.Errorf("unexpected reply %v: is this a limitd node of this version?", reply)
	}
	out := make([]Pair, 0, len(flat)/2)
	for i := 0; i < len(flat); i += 2 {
		out = append(out, Pair{fmt.Sprint(flat[i]), flat[i+1]})
	}
	return out, nil
}

// Warn prints a warning to standard error.
func Warn(cmd *cobra.Command, text string) { fmt.Fprintln(cmd.ErrOrStderr(), "limitd: warning:", text) }

// IsTerminal reports whether w, or the writer that it wraps, is a terminal.
func IsTerminal(w io.Writer) bool {
	if wrapper, ok := w.(interface{ Unwrap() io.Writer }); ok {
		w = wrapper.Unwrap()
	}
	f, ok := w.(*os.File)
	return ok && isatty.IsTerminal(f.Fd())
}
