// Package policies embeds the example policies for `limitd local --demo`.
package policies

import "embed"

//go:embed *.toml
var files embed.FS

// Document returns all examples as one policy document.
func Document() string {
	var all []byte
	entries, _ := files.ReadDir(".") // embedded files cannot fail to be read
	for _, e := range entries {
		text, _ := files.ReadFile(e.Name())
		all = append(append(all, text...), '\n')
	}
	return string(all)
}
