//go:build ignore

// Command gen packs a compiled time zone directory into a zip archive. See README.md.
package main

import (
	"archive/zip"
	"bytes"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: go run gen.go ZONEINFO_DIR OUTPUT.zip")
	}
	if err := pack(os.Args[1], os.Args[2]); err != nil {
		log.Fatal(err)
	}
}

func pack(dir, output string) error {
	// tzdata.zi lists the IANA names. The directory also has host files such as localtime.
	index, err := os.ReadFile(filepath.Join(dir, "tzdata.zi"))
	if err != nil {
		return err
	}
	var version string
	if _, err := fmt.Sscanf(string(index), "# version %s", &version); err != nil {
		return fmt.Errorf("read the version in tzdata.zi: %w", err)
	}
	var names []string
	for line := range strings.Lines(string(index)) {
		switch f := strings.Fields(line); {
		case len(f) > 2 && f[0] == "Z":
			names = append(names, f[1])
		case len(f) > 2 && f[0] == "L":
			names = append(names, f[2])
		}
	}
	slices.Sort(names)
	var buf bytes.Buffer
	archive := zip.NewWriter(&buf)
	if err := archive.SetComment(version); err != nil {
		return err
	}
	for _, name := range names {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		w, err := archive.Create(name)
		if err != nil {
			return err
		}
		if _, err := w.Write(data); err != nil {
			return err
		}
	}
	if err := archive.Close(); err != nil {
		return err
	}
	return os.WriteFile(output, buf.Bytes(), 0o644)
}
