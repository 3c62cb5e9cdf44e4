// Package defect reads the planted defects in mutant/, and applies them to copies of the source
// files. mutant/README.md describes their format.
package defect

import (
	"errors"
	"fmt"
	"io"
	"net/mail"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// A Defect is a patch, and the test that must fail with it.
type Defect struct {
	Name string

	Package string         // the test's directory, relative to the module
	Test    string         // the test's function
	Flags   []string       // for the test binary
	Failure *regexp.Regexp // matches the test's output when it fails because of the defect

	// These seeds are tried until one shows the defect. Both are 0 if the test takes none.
	FirstSeed, LastSeed int

	root  string
	hunks []hunk
}

// Root returns the directory of the module that contains the working directory.
func Root() (string, error) {
	out, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return "", fmt.Errorf("finding the module with go list: %w", err)
	}
	return strings.TrimSpace(string(out)), nil
}

// Names lists the defects of the module in root.
func Names(root string) ([]string, error) {
	files, err := os.ReadDir(filepath.Join(root, "mutant"))
	var names []string
	for _, f := range files {
		if name, ok := strings.CutSuffix(f.Name(), ".patch"); ok {
			names = append(names, name)
		}
	}
	return names, err
}

// Load reads a defect of the module in root.
func Load(root, name string) (*Defect, error) {
	text, err := os.ReadFile(filepath.Join(root, "mutant", name+".patch"))
	if err != nil {
		return nil, err
	}
	d := &Defect{Name: name, root: root}
	if err := d.parse(string(text)); err != nil {
		return nil, fmt.Errorf("mutant/%s.patch: %w", name, err)
	}
	return d, nil
}

func (d *Defect) parse(text string) error {
	m, err := mail.ReadMessage(strings.NewReader(text))
	if err != nil {
		return err
	}
	for _, field := range []string{"Defect", "Breaks", "Detector", "Failure"} {
		if m.Header.Get(field) == "" {
			return fmt.Errorf("the header lacks the field %s", field)
		}
	}
	detector := strings.Fields(m.Header.Get("Detector"))
	if len(detector) < 2 {
		return errors.New("the field Detector needs a directory and a test")
	}
	d.Package, d.Test, d.Flags = detector[0], detector[1], detector[2:]
	if seeds := m.Header.Get("Seeds"); seeds != "" {
		if _, err := fmt.Sscanf(seeds, "%d-%d", &d.FirstSeed, &d.LastSeed); err != nil || d.FirstSeed < 1 || d.LastSeed < d.FirstSeed {
			return fmt.Errorf("the field Seeds is %q, want a range such as 1-60", seeds)
		}
	}
	if d.Failure, err = regexp.Compile(m.Header.Get("Failure")); err != nil {
		return err
	}
	diff, err := io.ReadAll(m.Body)
	if err != nil {
		return err
	}
	d.hunks, err = parseDiff(string(diff))
	return err
}

// Apply returns the files that the defect changes, by their paths. It writes nothing.
func (d *Defect) Apply() (map[string]string, error) {
	files := map[string]string{}
	for _, h := range d.hunks {
		path := filepath.Join(d.root, h.file)
		if _, ok := files[path]; !ok {
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, fmt.Errorf("mutant/%s.patch: %w", d.Name, err)
			}
			files[path] = string(text)
		}
		patched, err := h.apply(files[path])
		if err != nil {
			return nil, fmt.Errorf("mutant/%s.patch: %w", d.Name, err)
		}
		files[path] = patched
	}
	return files, nil
}

// Overlay writes the changed files into dir, and returns their paths by those of the originals.
// That is the field Replace of the file that go build -overlay reads.
func (d *Defect) Overlay(dir string) (map[string]string, error) {
	files, err := d.Apply()
	if err != nil {
		return nil, err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	replace := map[string]string{}
	for path, text := range files {
		replace[path] = filepath.Join(dir, fmt.Sprintf("%d-%s.txt", len(replace), filepath.Base(path)))
		if err := os.WriteFile(replace[path], []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	return replace, nil
}
